# Prometheus alerts for the bridge's /metrics. See docs/how-to/monitor.md.
# Use one scrape job for each bridge instance and swarm, with all its replicas: the rules group by `job`.
# Each `runbook_url` is a path in this repository. Prefix it with the URL of your copy of the docs.
# Test the rules with: promtool test rules config/alerts.test.yml
groups:
  - name: vault-bridge
    rules:
      # --- rotations ------------------------------------------------------------------------------
      - alert: VaultBridgeRollFailed
        # The range spans a change of leader, and a task that is up between two crashes.
        expr: >-
          max by (job, secret, service) (vault_bridge_service_state{reason="RollFailed"}
          or max_over_time(vault_bridge_service_down_after_update[2m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} failed on the new version of {{ $labels.secret }}"
          description: The version is set aside, or the service has not stayed up since the bridge updated it.
          runbook_url: docs/how-to/runbook.md#vaultbridgerollfailed
      - alert: VaultBridgeGenerationsFailed
        expr: max by (job, secret) (vault_bridge_holds{reason="GenerationsFailed"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "Three credentials of {{ $labels.secret }} failed in a row"
          description: The bridge has stopped issuing credentials, and the credential in use will expire.
          runbook_url: docs/how-to/runbook.md#vaultbridgegenerationsfailed
      - alert: VaultBridgeSecretHeld
        expr: >-
          max by (job, secret, reason) (vault_bridge_secret_state{state=~"Held|Degraded",
          reason!~"RollFailed|GenerationsFailed|Paused|WindowClosed|VaultUnreachable|LoginRefused|AuditUnwritable|Overdue"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.secret }} has been held for an hour: {{ $labels.reason }}"
          description: The newest version has not reached all services, and an operator has to act.
          runbook_url: docs/how-to/runbook.md#vaultbridgesecretheld
      - alert: VaultBridgePaused
        expr: max by (job, secret) (vault_bridge_secret_state{reason="Paused"}) > 0
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.secret }} has been paused for a day"
          description: Nothing rotates until an operator lifts the pause.
          runbook_url: docs/how-to/runbook.md#vaultbridgepaused
      - alert: VaultBridgeRotationOverdue
        expr: max by (job, secret) (vault_bridge_secret_overdue) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.secret }} is overdue for rotation"
          description: The content in use is older than max_age allows, or its certificate ends soon.
          runbook_url: docs/how-to/runbook.md#vaultbridgerotationoverdue

      # --- leases ---------------------------------------------------------------------------------
      - alert: VaultBridgeLeaseInDanger
        expr: >-
          max by (job, secret, reason)
          (vault_bridge_holds{reason=~"RenewalFailed|LeaseEnding|LeaseUnstable|CredentialEnded"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The credential of {{ $labels.secret }} is in danger: {{ $labels.reason }}"
          description: Services fail if it expires before it is replaced.
          runbook_url: docs/how-to/runbook.md#vaultbridgeleaseindanger
      - alert: VaultBridgeLeaseEndsSoon
        expr: max by (job, secret) (vault_bridge_lease_expires_timestamp_seconds) - time() < 60
        labels: {severity: critical}
        annotations:
          summary: "The newest credential of {{ $labels.secret }} expires within a minute"
          description: It should have been renewed by now. Leases shorter than two minutes always trigger this alert.
          runbook_url: docs/how-to/runbook.md#vaultbridgeleaseendssoon
      - alert: VaultBridgeCustodyStuck
        expr: >-
          max by (job, secret, reason)
          (vault_bridge_holds{reason=~"CustodyProvisional|CustodyRefused|RevocationFailed"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A credential of {{ $labels.secret }} cannot be renewed or revoked: {{ $labels.reason }}"
          description: A former credential may still be valid, or a new credential cannot be rolled out.
          runbook_url: docs/how-to/runbook.md#vaultbridgecustodystuck

      # --- servers and the bridge itself ----------------------------------------------------------
      - alert: VaultBridgeVaultAway
        expr: max by (job) (vault_bridge_vault_up) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Vault cannot be used
          description: Services keep their versions. Leases cannot be renewed meanwhile.
          runbook_url: docs/how-to/runbook.md#vaultbridgevaultaway
      - alert: VaultBridgeSwarmAway
        expr: vault_bridge_swarm_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The bridge at {{ $labels.instance }} cannot reach the swarm"
          description: It cannot become or stay the leader.
          runbook_url: docs/how-to/runbook.md#vaultbridgeswarmaway
      - alert: VaultBridgeOutageDeadline
        expr: >-
          min by (job, secret) (vault_bridge_outage_deadline_timestamp_seconds) - time() < 3600
          unless on (job) vault_bridge_leader == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The swarm is unreachable, and the credential of {{ $labels.secret }} expires within an hour"
          description: Renewals cannot extend it, and no bridge can replace it.
          runbook_url: docs/how-to/runbook.md#vaultbridgeoutagedeadline
      - alert: VaultBridgeNobodyLeads
        expr: max by (job) (vault_bridge_leader) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No bridge is the leader
          description: Nothing is rotated, and nobody renews the leases.
          runbook_url: docs/how-to/runbook.md#vaultbridgenobodyleads
      - alert: VaultBridgeGone
        # With several jobs, also each one that has had bridges within a week, and now has none.
        expr: >-
          absent(vault_bridge_build_info) or
          (max by (job) (max_over_time(vault_bridge_build_info[7d])) unless on (job) vault_bridge_build_info)
          and on () count(count by (job) (max_over_time(vault_bridge_build_info[7d]))) > 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no metrics from any bridge{{ with $labels.job }} of the job {{ . }}{{ end }}"
          description: Either no bridge is running, or Prometheus cannot reach one. Leases may expire.
          runbook_url: docs/how-to/runbook.md#vaultbridgegone
      - alert: VaultBridgeStuck
        expr: time() - vault_bridge_last_cycle_timestamp_seconds > 300
        labels: {severity: critical}
        annotations:
          summary: "No cycle of the bridge at {{ $labels.instance }} has finished for five minutes"
          description: The process is stuck. Even a standby should finish cycles.
          runbook_url: docs/how-to/runbook.md#vaultbridgestuck
      - alert: VaultBridgeConfigurationRefused
        expr: vault_bridge_config_last_reload_successful == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The bridge at {{ $labels.instance }} rejected its new configuration"
          description: The previous configuration stays in use. A restart would fail.
          runbook_url: docs/how-to/runbook.md#vaultbridgeconfigurationrefused
      - alert: VaultBridgeCredentialEnds
        expr: min by (job) (vault_bridge_credential_expires_timestamp_seconds) - time() < 7 * 86400
        labels: {severity: warning}
        annotations:
          summary: The bridge's own credential for Vault expires within a week
          description: Replace it, or the bridge will be unable to log in.
          runbook_url: docs/how-to/runbook.md#vaultbridgecredentialends
      - alert: VaultBridgeAuditUnwritable
        expr: min by (job) (vault_bridge_audit_writable) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Audit records cannot be written
          description: "Records wait in memory. With `audit.on_failure: hold` nothing is rotated meanwhile."
          runbook_url: docs/how-to/runbook.md#vaultbridgeauditunwritable
