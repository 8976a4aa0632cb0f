"""``kind`` and ``on_finished_job``, below a secret and below ``rollout``."""

import pytest

from bridge.config import load
from bridge.errors import ConfigError
from bridge.model.configuration.desired import ServiceKind

FILE = """\
vault: {address: "https://vault.example.net", auth: {method: token, token_file: token}}
rollout:
  on_finished_job: scale_to_zero
  services:
    "shop_*": {kind: worker}
    shop_backup: {kind: job, on_finished_job: hold}
secrets:
  db:
    kv: {mount: secret, path: db, field: password}
    services: {shop_migrate: {kind: job, on_finished_job: hold}}
  key:
    kv: {mount: secret, path: key, field: key}
    services: {shop_migrate: [{target: a, kind: KIND}, {target: b}]}
"""


def loaded(tmp_path, kind):
    (file := tmp_path / "bridge.yaml").write_text(FILE.replace("KIND", kind))
    return load(str(file), {})


def test_a_listed_service_comes_first_and_each_key_is_settled_by_itself(tmp_path):
    configuration = loaded(tmp_path, "job")
    rollout = configuration.desired.rollout
    names = ("shop_migrate", "shop_backup", "other")
    kinds = list(map(rollout.configured_kind_of, names))
    assert kinds == [ServiceKind.JOB, ServiceKind.WORKER, None]
    assert list(map(rollout.scales_to_zero, names)) == [False, False, True]
    assert not configuration.warnings


@pytest.mark.parametrize(("kind", "says"), [("server", "whole service"), ("timer", "worker")])
def test_a_second_or_unknown_kind_is_an_error_with_its_line(tmp_path, kind, says):
    with pytest.raises(ConfigError) as error:
        loaded(tmp_path, kind)
    assert any(says in p.message and p.line == 13 for p in error.value.problems)


def test_a_list_below_rollout_gets_an_example_that_fits_there(tmp_path):
    head = FILE.partition("  services:")[0]
    (file := tmp_path / "bridge.yaml").write_text(f"{head}  services: [shop_backup]\n")
    with pytest.raises(ConfigError) as error:
        load(str(file), {})
    assert any("kind: job" in problem.message for problem in error.value.problems)
