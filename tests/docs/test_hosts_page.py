"""The stack on an engine with `userns-remap`, and on the containerd image store."""

from contextlib import closing

import pytest

from tests.docs.pages import script_of
from tests.docs.stack_site import IMAGE, site  # noqa: F401 - a fixture
from tests.support.engines import engine_of
from tests.support.images import Registry, docker
from tests.support.lab import ROOT
from tests.support.processes import eventually

pytestmark = pytest.mark.timeout(1800)

PAGE = "docs/how-to/run-on-other-hosts.md"

_REMAPPED = """
echo nobody:200000:65536 >/run/subids
for file in subuid subgid; do mount --bind /run/subids /etc/$file; done
exec dockerd --userns-remap=nobody:nogroup "$@"
"""


@pytest.mark.delivery
@pytest.mark.acceptance
def test_userns_remap_is_named_and_its_remedy_works(site):  # noqa: F811
    site = site(1, dockerd=("sh", "-euc", _REMAPPED, "remapped"))
    site.init()
    assert "`chown 200000 /var/run/docker.sock`" in site.sh("vault-bridge deploy", 2)
    assert not site.swarm.call("GET", "/services")
    site.sh(script_of(PAGE, "With userns-remap"))
    site.deploy_and_rotate()

    site.sh("mkdir /etc/vault-bridge/log && chown 65532 /etc/vault-bridge/log")
    site.manager.edit("bridge.yaml", "audit: {}", "audit: {file: /etc/vault-bridge/log/a}")
    assert "`chown 265532 /etc/vault-bridge/log`" in site.sh("vault-bridge check", 2)


@pytest.mark.engines
def test_only_a_pushed_image_is_pinned_and_it_outlives_its_tag(site):  # noqa: F811
    tree = engine_of("sid", ROOT / ".engines")
    site = site(1, dockerd=("dockerd", "--feature=containerd-snapshotter"), engine=tree)
    swarm, name = site.swarm, f"{Registry.ADDRESS}/ops/bridge:pushed"

    def deployed():
        return swarm.service("bridge_bridge")["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"]

    def rebuild(number):
        container = docker(swarm, "create", IMAGE).strip()
        docker(swarm, "commit", "--change", f"LABEL build={number}", container, name)

    def survives_a_kill():
        killed = site.bridges()
        site.sh("docker kill $(docker ps -q -f name=bridge_bridge)")
        eventually(lambda: len(site.bridges() - killed) == 2)
        site.sh("vault-bridge sync")

    rebuild(1)
    site.init(f"--image {name}")
    site.sh("vault-bridge deploy")
    assert deployed() == name
    rebuild(2)
    survives_a_kill()

    enter = ("nsenter", f"--target={site.nodes.namespace('m1')}", "--net")
    swarm.in_own_network = lambda: enter
    with closing(Registry(swarm, site.folder / "registry")) as registry:
        docker(swarm, "tag", name, "ops/bridge")
        registry.push("ops/bridge")
        site.sh(f"vault-bridge deploy --image {name}")
    pinned = f"{name}@{swarm.api.inspect_image(name)['Id']}"
    assert deployed() == pinned
    site.sh(f"vault-bridge deploy --image {name}")  # the registry is down
    assert deployed() == pinned
    rebuild(3)
    survives_a_kill()
    assert deployed() == pinned
