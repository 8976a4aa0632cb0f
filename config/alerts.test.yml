# Tests that each alert fires and resolves: promtool test rules config/alerts.test.yml
rule_files:
- alerts.yml
evaluation_interval: 1m
tests:
- interval: 1m
  input_series:
  - series: vault_bridge_service_state{job="bridge",secret="db",service="api",state="Synced",reason="UpToDate"}
    values: 1x1 stale
  - series: vault_bridge_service_state{job="bridge",secret="db",service="api",state="Degraded",reason="RollFailed"}
    values: _x2 1x3 stale
  alert_rule_test:
  - eval_time: 1m
    alertname: VaultBridgeRollFailed
    exp_alerts: []
  - eval_time: 3m
    alertname: VaultBridgeRollFailed
    exp_alerts:
    - exp_labels:
        severity: critical
        job: bridge
        secret: db
        service: api
      exp_annotations:
        summary: api failed on the new version of db
        description: The version is set aside, or the service has not stayed up since the bridge updated it.
        runbook_url: docs/how-to/runbook.md#vaultbridgerollfailed
  - eval_time: 6m
    alertname: VaultBridgeRollFailed
    exp_alerts: []
# api fails on its rollback too, and a scrape is missed. The outage of web is not the bridge's.
- interval: 1m
  input_series:
  - series: vault_bridge_service_state{job="bridge",secret="db",service="api",state="Degraded",reason="RollFailed"}
    values: 1x1 stale
  - series: vault_bridge_service_down_after_update{job="bridge",secret="db",service="api"}
    values: 1x9 stale 1x9 stale
  - series: vault_bridge_service_state{job="bridge",secret="db",service="web",state="Degraded",reason="ServiceUnhealthy"}
    values: 1x30
  alert_rule_test:
  - eval_time: 10m
    alertname: VaultBridgeRollFailed
    exp_alerts:
    - exp_labels:
        severity: critical
        job: bridge
        secret: db
        service: api
      exp_annotations:
        summary: api failed on the new version of db
        description: The version is set aside, or the service has not stayed up since the bridge updated it.
        runbook_url: docs/how-to/runbook.md#vaultbridgerollfailed
  - eval_time: 23m
    alertname: VaultBridgeRollFailed
    exp_alerts: []
- interval: 1m
  input_series:
  - series: vault_bridge_holds{job="bridge",secret="db",reason="GenerationsFailed"}
    values: _x2 1x3 stale
  alert_rule_test:
  - eval_time: 1m
    alertname: VaultBridgeGenerationsFailed
    exp_alerts: []
  - eval_time: 3m
    alertname: VaultBridgeGenerationsFailed
    exp_alerts:
    - exp_labels:
        severity: critical
        job: bridge
        secret: db
      exp_annotations:
        summary: Three credentials of db failed in a row
        description: The bridge has stopped issuing credentials, and the credential in use will expire.
        runbook_url: docs/how-to/runbook.md#vaultbridgegenerationsfailed
  - eval_time: 6m
    alertname: VaultBridgeGenerationsFailed
    exp_alerts: []
- interval: 1m
  input_series:
  - series: vault_bridge_secret_state{job="bridge",secret="db",state="Held",reason="PathMissing"}
    values: 1x70 stale
  alert_rule_test:
  - eval_time: 55m
    alertname: VaultBridgeSecretHeld
    exp_alerts: []
  - eval_time: 65m
    alertname: VaultBridgeSecretHeld
    exp_alerts:
    - exp_labels:
        severity: warning
        job: bridge
        secret: db
        reason: PathMissing
      exp_annotations:
        summary: 'db has been held for an hour: PathMissing'
        description: The newest version has not reached all services, and an operator has to act.
        runbook_url: docs/how-to/runbook.md#vaultbridgesecretheld
  - eval_time: 72m
    alertname: VaultBridgeSecretHeld
    exp_alerts: []
- interval: 1m
  input_series:
  - series: vault_bridge_secret_state{job="bridge",secret="db",state="Held",reason="WindowClosed"}
    values: 1x200
  - series: vault_bridge_secret_state{job="bridge",secret="three",state="Held",reason="AuditUnwritable"}
    values: 1x200
  - series: vault_bridge_secret_state{job="bridge",secret="two",state="Synced",reason="UpToDate"}
    values: 1x200
  alert_rule_test:
  - eval_time: 180m
    alertname: VaultBridgeSecretHeld
    exp_alerts: []
- interval: 1m
  input_series:
  - series: vault_bridge_secret_state{job="bridge",secret="db",state="Held",reason="Paused"}
    values: 1x1500 stale
  alert_rule_test:
  - eval_time: 23h
    alertname: VaultBridgePaused
    exp_alerts: []
  - eval_time: 24h5m
    alertname: VaultBridgePaused
    exp_alerts:
    - exp_labels:
        severity: warning
        job: bridge
        secret: db
      exp_annotations:
        summary: db has been paused for a day
        description: Nothing rotates until an operator lifts the pause.
        runbook_url: docs/how-to/runbook.md#vaultbridgepaused
  - eval_time: 26h
    alertname: VaultBridgePaused
    exp_alerts: []
- interval: 1m
  input_series:
  - series: vault_bridge_secret_overdue{job="bridge",secret="db"}
    values: 0x5 1x30 0x5
  alert_rule_test:
  - eval_time: 15m
    alertname: VaultBridgeRotationOverdue
    exp_alerts: []
  - eval_time: 30m
    alertname: VaultBridgeRotationOverdue
    exp_alerts:
    - exp_labels:
        severity: warning
        job: bridge
        secret: db
      exp_annotations:
        summary: db is overdue for rotation
        description: The content in use is older than max_age allows, or its certificate ends soon.
        runbook_url: docs/how-to/runbook.md#vaultbridgerotationoverdue
  - eval_time: 38m
    alertname: VaultBridgeRotationOverdue
    exp_alerts: []
- interval: 1m
  input_series:
  - series: vault_bridge_holds{job="bridge",secret="db",reason="RenewalFailed"}
    values: _x2 1x5 stale
  alert_rule_test:
  - eval_time: 2m
    alertname: VaultBridgeLeaseInDanger
    exp_alerts: []
  - eval_time: 5m
    alertname: VaultBridgeLeaseInDanger
    exp_alerts:
    - exp_labels:
        severity: critical
        job: bridge
        secret: db
        reason: RenewalFailed
      exp_annotations:
        summary: 'The credential of db is in danger: RenewalFailed'
        description: Services fail if it expires before it is replaced.
        runbook_url: docs/how-to/runbook.md#vaultbridgeleaseindanger
  - eval_time: 8m
    alertname: VaultBridgeLeaseInDanger
    exp_alerts: []
- interval: 1m
  input_series:
  - series: vault_bridge_lease_expires_timestamp_seconds{job="bridge",secret="db",version="1"}
    values: 300x20
  - series: vault_bridge_lease_expires_timestamp_seconds{job="bridge",secret="db",version="2"}
    values: 300x20 1800x5
  alert_rule_test:
  - eval_time: 3m
    alertname: VaultBridgeLeaseEndsSoon
    exp_alerts: []
  - eval_time: 5m
    alertname: VaultBridgeLeaseEndsSoon
    exp_alerts:
    - exp_labels:
        severity: critical
        job: bridge
        secret: db
      exp_annotations:
        summary: The newest credential of db expires within a minute
        description: It should have been renewed by now. Leases shorter than two minutes always trigger this alert.
        runbook_url: docs/how-to/runbook.md#vaultbridgeleaseendssoon
- interval: 1m
  input_series:
  - series: vault_bridge_lease_expires_timestamp_seconds{job="bridge",secret="db",version="1"}
    values: 300x20
  - series: vault_bridge_lease_expires_timestamp_seconds{job="bridge",secret="db",version="2"}
    values: 3600x20
  alert_rule_test:
  - eval_time: 6m
    alertname: VaultBridgeLeaseEndsSoon
    exp_alerts: []
- interval: 1m
  input_series:
  - series: vault_bridge_holds{job="bridge",secret="db",reason="RevocationFailed"}
    values: 1x30 stale
  alert_rule_test:
  - eval_time: 10m
    alertname: VaultBridgeCustodyStuck
    exp_alerts: []
  - eval_time: 20m
    alertname: VaultBridgeCustodyStuck
    exp_alerts:
    - exp_labels:
        severity: warning
        job: bridge
        secret: db
        reason: RevocationFailed
      exp_annotations:
        summary: 'A credential of db cannot be renewed or revoked: RevocationFailed'
        description: A former credential may still be valid, or a new credential cannot be rolled out.
        runbook_url: docs/how-to/runbook.md#vaultbridgecustodystuck
  - eval_time: 32m
    alertname: VaultBridgeCustodyStuck
    exp_alerts: []
- interval: 1m
  input_series:
  - series: vault_bridge_vault_up{job="bridge",instance="a"}
    values: 1x2 0x10 1x5
  alert_rule_test:
  - eval_time: 6m
    alertname: VaultBridgeVaultAway
    exp_alerts: []
  - eval_time: 10m
    alertname: VaultBridgeVaultAway
    exp_alerts:
    - exp_labels:
        severity: warning
        job: bridge
      exp_annotations:
        summary: Vault cannot be used
        description: Services keep their versions. Leases cannot be renewed meanwhile.
        runbook_url: docs/how-to/runbook.md#vaultbridgevaultaway
  - eval_time: 14m
    alertname: VaultBridgeVaultAway
    exp_alerts: []
- interval: 1m
  input_series:
  - series: vault_bridge_swarm_up{job="bridge",instance="a"}
    values: 1x2 0x10 1x5
  alert_rule_test:
  - eval_time: 6m
    alertname: VaultBridgeSwarmAway
    exp_alerts: []
  - eval_time: 10m
    alertname: VaultBridgeSwarmAway
    exp_alerts:
    - exp_labels:
        severity: warning
        job: bridge
        instance: a
      exp_annotations:
        summary: The bridge at a cannot reach the swarm
        description: It cannot become or stay the leader.
        runbook_url: docs/how-to/runbook.md#vaultbridgeswarmaway
  - eval_time: 14m
    alertname: VaultBridgeSwarmAway
    exp_alerts: []
- interval: 1m
  input_series:
  - series: vault_bridge_outage_deadline_timestamp_seconds{job="bridge",instance="a",secret="db"}
    values: 3900x15
  - series: vault_bridge_leader{job="bridge",instance="b"}
    values: 0x11 1x4
  alert_rule_test:
  - eval_time: 4m
    alertname: VaultBridgeOutageDeadline
    exp_alerts: []
  - eval_time: 10m
    alertname: VaultBridgeOutageDeadline
    exp_alerts:
    - exp_labels:
        severity: critical
        job: bridge
        secret: db
      exp_annotations:
        summary: The swarm is unreachable, and the credential of db expires within an hour
        description: Renewals cannot extend it, and no bridge can replace it.
        runbook_url: docs/how-to/runbook.md#vaultbridgeoutagedeadline
  - eval_time: 14m
    alertname: VaultBridgeOutageDeadline
    exp_alerts: []
- interval: 1m
  input_series:
  - series: vault_bridge_leader{job="bridge",instance="a"}
    values: 1x2 0x10
  - series: vault_bridge_leader{job="bridge",instance="b"}
    values: 0x9 1x5
  alert_rule_test:
  - eval_time: 4m
    alertname: VaultBridgeNobodyLeads
    exp_alerts: []
  - eval_time: 7m
    alertname: VaultBridgeNobodyLeads
    exp_alerts:
    - exp_labels:
        severity: critical
        job: bridge
      exp_annotations:
        summary: No bridge is the leader
        description: Nothing is rotated, and nobody renews the leases.
        runbook_url: docs/how-to/runbook.md#vaultbridgenobodyleads
  - eval_time: 11m
    alertname: VaultBridgeNobodyLeads
    exp_alerts: []
- interval: 1m
  input_series:
  - series: vault_bridge_build_info{job="bridge",instance="a",version="1"}
    values: 1x2 stale _x5 1x5
  alert_rule_test:
  - eval_time: 4m
    alertname: VaultBridgeGone
    exp_alerts: []
  - eval_time: 6m
    alertname: VaultBridgeGone
    exp_alerts:
    - exp_labels:
        severity: critical
      exp_annotations:
        summary: Prometheus has no metrics from any bridge
        description: Either no bridge is running, or Prometheus cannot reach one. Leases may expire.
        runbook_url: docs/how-to/runbook.md#vaultbridgegone
  - eval_time: 9m
    alertname: VaultBridgeGone
    exp_alerts: []
- interval: 1m
  input_series:
  - series: vault_bridge_last_cycle_timestamp_seconds{job="bridge",instance="a"}
    values: 0+60x5 300x7 780x5
  alert_rule_test:
  - eval_time: 9m
    alertname: VaultBridgeStuck
    exp_alerts: []
  - eval_time: 12m
    alertname: VaultBridgeStuck
    exp_alerts:
    - exp_labels:
        severity: critical
        job: bridge
        instance: a
      exp_annotations:
        summary: No cycle of the bridge at a has finished for five minutes
        description: The process is stuck. Even a standby should finish cycles.
        runbook_url: docs/how-to/runbook.md#vaultbridgestuck
  - eval_time: 14m
    alertname: VaultBridgeStuck
    exp_alerts: []
- interval: 1m
  input_series:
  - series: vault_bridge_config_last_reload_successful{job="bridge",instance="a"}
    values: 1x2 0x10 1x5
  alert_rule_test:
  - eval_time: 6m
    alertname: VaultBridgeConfigurationRefused
    exp_alerts: []
  - eval_time: 10m
    alertname: VaultBridgeConfigurationRefused
    exp_alerts:
    - exp_labels:
        severity: warning
        job: bridge
        instance: a
      exp_annotations:
        summary: The bridge at a rejected its new configuration
        description: The previous configuration stays in use. A restart would fail.
        runbook_url: docs/how-to/runbook.md#vaultbridgeconfigurationrefused
  - eval_time: 14m
    alertname: VaultBridgeConfigurationRefused
    exp_alerts: []
- interval: 1m
  input_series:
  - series: vault_bridge_credential_expires_timestamp_seconds{job="bridge",instance="a"}
    values: 605100x10 5184000x5
  alert_rule_test:
  - eval_time: 4m
    alertname: VaultBridgeCredentialEnds
    exp_alerts: []
  - eval_time: 8m
    alertname: VaultBridgeCredentialEnds
    exp_alerts:
    - exp_labels:
        severity: warning
        job: bridge
      exp_annotations:
        summary: The bridge's own credential for Vault expires within a week
        description: Replace it, or the bridge will be unable to log in.
        runbook_url: docs/how-to/runbook.md#vaultbridgecredentialends
  - eval_time: 13m
    alertname: VaultBridgeCredentialEnds
    exp_alerts: []
- interval: 1m
  input_series:
  - series: vault_bridge_audit_writable{job="bridge",instance="a"}
    values: 1x2 0x5 1x5
  alert_rule_test:
  - eval_time: 3m
    alertname: VaultBridgeAuditUnwritable
    exp_alerts: []
  - eval_time: 6m
    alertname: VaultBridgeAuditUnwritable
    exp_alerts:
    - exp_labels:
        severity: warning
        job: bridge
      exp_annotations:
        summary: Audit records cannot be written
        description: "Records wait in memory. With `audit.on_failure: hold` nothing is rotated meanwhile."
        runbook_url: docs/how-to/runbook.md#vaultbridgeauditunwritable
  - eval_time: 10m
    alertname: VaultBridgeAuditUnwritable
    exp_alerts: []
