"""``check`` examines every service that is rolled, and its advice endangers no data."""

STOP_FIRST = {"Order": "stop-first"}
SECOND = 10**9
NOWHERE = {"Constraints": ["node.labels.none==1"]}


def _service(lab, name, **fields):
    """Create a service without containers: `check` needs only its spec."""
    lab.settings(rollout={})  # the tests' short bake would get a warning of its own
    check = {"Test": ["CMD", "true"]}
    lab.swarm.create_service(lab.name(name), placement=NOWHERE, Healthcheck=check, **fields)


def _warnings(lab):
    """Return the warnings by service, without the one on the tests' image, which has no digest."""
    warnings = {}
    for finding in lab.json("check")["findings"]:
        if finding["level"] == "warning" and finding["where"] != "images":
            name = finding["where"].removeprefix(lab.prefix)
            warnings[name] = warnings.get(name, "") + finding["message"]
    return warnings


def test_a_writable_mount_is_never_given_a_second_task(lab):
    def mounts(**more):
        return [{"Type": "volume", "Source": "data", "Target": "/data", **more}]

    slot = mounts(Source="data{{.Task.Slot}}")
    services = {
        "volume": (1, STOP_FIRST, mounts()),
        "bind": (1, STOP_FIRST, mounts(Type="bind", Source="/srv")),
        "anonymous": (1, STOP_FIRST, mounts(Source="")),
        "readonly": (1, STOP_FIRST, mounts(ReadOnly=True)),
        "tmpfs": (1, STOP_FIRST, mounts(Type="tmpfs", Source="")),
        "overlap": (1, {}, mounts()),
        "slot-overlap": (2, {}, slot),
        "rollback": (1, STOP_FIRST, mounts()),
        "twice": (2, STOP_FIRST, mounts()),
        "both": (2, {}, mounts()),
        "slots": (2, STOP_FIRST, slot),
        "socket": (1, {}, mounts(Type="bind", Source="/run/app.sock")),
    }
    for name, (replicas, update, mounted) in services.items():
        _service(lab, name, replicas=replicas, update=update, Mounts=mounted)
    lab.swarm.update_service(
        lab.name("rollback"), lambda spec: spec["RollbackConfig"].update(Order="start-first")
    )
    lab.secret("db", {name: {} for name in services})
    lab.rotate("db")
    warnings = _warnings(lab)
    for name in ("volume", "bind", "anonymous"):
        assert "start-first" not in warnings[name]
        assert "replica" not in warnings[name]
        assert "/data" in warnings[name]
    for name in ("readonly", "tmpfs"):
        assert "a second replica or" in warnings[name]
    held = {name for name, text in warnings.items() if "RestartUnsafe" in text}
    assert held == {"overlap", "slot-overlap", "rollback", "both"}  # no two tasks run yet


def test_a_grace_period_that_outlasts_swarms_wait_endangers_a_volume(lab):
    data = [{"Type": "volume", "Source": "data", "Target": "/data"}]
    services = {"long": (120, data), "equal": (60, data), "short": (50, data), "none": (120, [])}
    for name, (grace, mounts) in services.items():
        fields = {"StopGracePeriod": grace * SECOND, "Mounts": mounts}
        _service(lab, name, replicas=1, update=STOP_FIRST, **fields)
    lab.secret("db", {name: {} for name in services})
    lab.rotate("db")
    endangered = {name for name, text in _warnings(lab).items() if "RestartUnsafe" in text}
    assert endangered == {"long", "equal"}


def test_a_health_check_that_outlasts_the_timeout_is_reported(lab):
    checks = {
        "interval": {"Interval": 90 * SECOND},
        "start": {"StartPeriod": 45 * SECOND},
        "quick": {"StartPeriod": 45 * SECOND, "Interval": 5 * SECOND},
        "default": {},
    }
    for name, fields in checks.items():
        check = {"Test": ["CMD", "true"], **fields}
        lab.service(name, runs=False, placement=NOWHERE, Healthcheck=check)
    lab.secret("db", {name: {} for name in checks})
    lab.settings(rollout={"timeout": "60s"})
    lab.rotate("db")
    warnings = _warnings(lab)
    assert {name for name in warnings if "may be set aside" in warnings[name]} == {
        "interval",
        "start",
    }
    # Each may also need longer to fail than the timeout, which does not cut the proof short.
    assert not any("only the first probe" in warning for warning in warnings.values())

    lab.settings(rollout={"timeout": "60s", "bake": "5s"})
    warnings = _warnings(lab)
    assert all("only the first probe" in warnings[name] for name in checks)


def test_unlisted_services_whose_tasks_all_stop_at_once_are_reported(lab):
    lab.secret("db", {})
    lab.rotate("db")
    lab.sync()
    secrets = [(lab.name("db_v1"), "db")]
    for parallelism in range(4):
        update = {**STOP_FIRST, "Parallelism": parallelism}
        _service(lab, f"p{parallelism}", update=update, secrets=secrets)
    _service(lab, "start-first", update={"Parallelism": 0}, secrets=secrets)
    _service(lab, "stranger", update=update)
    lab.service("global", replicas=None, update=STOP_FIRST, secrets=secrets)
    lab.swarm.wait_running(lab.name("global"), 1)
    warnings = _warnings(lab)
    assert warnings.keys() == {"p0", "p2", "p3", "global"}
    assert "with `parallelism: 0` all 2 tasks stop at once" in warnings["p0"]
    assert "its one task stops" in warnings["global"]
    assert "replica" not in warnings["global"]


def test_a_service_that_stays_on_a_hand_made_version_is_reported(lab):
    lab.swarm.call("POST", "/secrets/create", {"Name": lab.name("db_v1"), "Data": "b2xk"})
    for name in ("listed", "forgotten"):
        _service(lab, name, secrets=[(lab.name("db_v1"), "db")])
    lab.secret("db", {"listed": {"target": "db"}})
    lab.rotate("db")
    warnings = _warnings(lab)
    assert warnings.keys() == {"forgotten"}
    assert lab.name("db_v1") in warnings["forgotten"]


def test_images_without_a_digest_get_one_warning_and_exit_code_0(lab):
    images = {"a": "shop:1", "b": "localhost:1/shop", "pinned": f"shop:1@sha256:{'0' * 64}"}
    for name, image in images.items():
        _service(lab, name, Image=image)
    _service(lab, "stranger")
    lab.secret("db", {name: {} for name in images})
    lab.rotate("db")
    (finding,) = (f for f in lab.json("check", code=0)["findings"] if "digest" in f["message"])
    assert finding["level"] == "warning"
    assert f"image of {lab.name('a')}, {lab.name('b')}." in finding["message"]


def test_no_second_task_is_advised_that_no_node_could_take(lab):
    def publish(spec):
        port = {"TargetPort": 80, "PublishedPort": 18093, "PublishMode": "host"}
        spec["EndpointSpec"]["Ports"] = [port]

    lab.service("port", replicas=1, update=STOP_FIRST)
    lab.swarm.update_service(lab.name("port"), publish)
    lab.secret("db", {"port": {}})
    lab.rotate("db")
    warning = _warnings(lab)["port"]
    assert "host-mode port" in warning
    assert "start-first" not in warning
    assert "second replica" not in warning


def test_on_the_hosts_network_a_second_task_is_advised_only_on_another_node(lab):
    lab.service("host", replicas=1, update=STOP_FIRST, networks=["host"])
    lab.service("own", replicas=1, update=STOP_FIRST)
    lab.secret("db", {"host": {}, "own": {}})
    lab.rotate("db")
    warnings = _warnings(lab)
    assert "host's network" in warnings["host"]
    assert "`max_replicas_per_node: 1`" in warnings["host"]
    assert "Give it a second replica" not in warnings["host"]
    assert "Give it a second replica" in warnings["own"]
