"""The Docker configs that `deploy` removes."""

from unittest.mock import Mock

from bridge.sidecar.deployment import ids_of_configs_created_by_deploy, remove_unused_configs


def spec(config):
    return {"TaskTemplate": {"ContainerSpec": {"Configs": [{"ConfigID": config}]}}}


def test_only_its_own_unused_configs_are_removed():
    present, previous, unused = (f"b_bridge_{digit * 12}" for digit in "abc")
    names = present, previous, unused, "b_notes", "b_notes_0123456789ab"
    engine = Mock()
    engine.api.configs.return_value = [{"ID": name, "Spec": {"Name": name}} for name in names]
    plugin = {"Spec": {"TaskTemplate": {}}}
    service = {"Spec": spec(present), "PreviousSpec": spec(previous)}
    engine.api.services.return_value = [plugin, service]
    remove_unused_configs(engine, ids_of_configs_created_by_deploy(engine, "b"))
    engine.remove_config.assert_called_once_with(unused)
