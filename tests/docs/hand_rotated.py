"""A swarm whose secrets were made with `echo`, and switched with `docker service update`."""

import uuid

from tests.docs.pages import blocks, instead, script_of, sections, steps, yaml_blocks
from tests.docs.printed import assert_shows_the_examples
from tests.docs.stack_site import INSTALL
from tests.support.processes import eventually

PAGE = "docs/how-to/from-hand-rotation.md"
CONVERT, COPY, ADOPT, NAME_ALIASES, ROTATE = steps(PAGE)
INCLUDE, ENTRIES, KINDS = yaml_blocks(sections(PAGE)[CONVERT])


def install(site):
    """Follow the page's installation, with short waits."""
    section = sections(PAGE)["Install the bridge"]
    (commands,) = blocks(section)
    init, _, deploy = instead(commands, {"sh image/install.sh": INSTALL}).strip().rpartition("\n")
    site.sh(init)
    site.hurry()
    site.manager.edit("bridge.yaml", "# at_rest: 30s", "at_rest: 1s")
    site.manager.edit("bridge.yaml", "\nrollout:\n", "\nrollout:\n  bake: 1s\n")
    assert_shows_the_examples(site.sh(deploy), section)
    configuration = site.manager.file("bridge.yaml")
    configuration.write_text(INCLUDE + configuration.read_text())


def adopt(site):
    """Follow that step; `set -e` would miss a failure in front of its ``&&``."""
    return site.sh(instead(script_of(PAGE, ADOPT), {" && ": "\n"}))


class HandRotated:
    """All services share ``smtp``. The first two have ``db_password``, the second still ``_v1``."""

    def __init__(self, swarm, services, secrets):
        self.swarm = swarm
        self.services = [f"shop_app{number}" for number in range(services)]
        self.canary = uuid.uuid4().hex
        names = ["db_password", "smtp", "keystore", *(f"key{n}" for n in range(secrets - 3))]
        odd = {"keystore": bytes(range(256)) * 9, "smtp": "@ä \0 '$x' \\n\r\n\n".encode()}
        for secret in names:
            for version in (1, 2):
                value = f"{self.canary}-{secret}-{version}\n".encode() + odd.get(secret, b"")
                swarm.create_secret(f"{secret}_v{version}", value)
        for index, service in enumerate(self.services):
            versions = dict.fromkeys(["smtp", *names[2:][index::services]], 2)
            if index < 2:
                versions["db_password"] = 2 - index
            self._start(service, versions, index)
        eventually(lambda: all(len(swarm.tasks(service)) == 1 for service in self.services))

    def _start(self, service, versions, index):
        references = []
        for secret, version in versions.items():
            source = f"{secret}_v{version}"
            file = {"Name": secret, "UID": str(1000 + index), "GID": "50", "Mode": 0o440}
            secret_id = self.swarm.secret(source)["ID"]
            references.append({"File": file, "SecretID": secret_id, "SecretName": source})
        self.swarm.create_service(
            service,
            replicas=1,
            labels={"com.docker.stack.namespace": "shop"} if index < 4 else {},
            Secrets=references,
            User=str(1000 + index),
            CapabilityDrop=["ALL"],  # so that root cannot read the files
        )

    def _in_tasks(self, command):
        return [self.swarm.run(service, "sh", "-c", command) for service in self.services]

    def owners(self):
        return self._in_tasks("stat -c '%n %u %g %a' /run/secrets/*")

    def state(self):
        """Return the tasks, and the bytes, owners and modes of their files."""
        tasks = [task["ID"] for service in self.services for task in self.swarm.tasks(service)]
        specs = [self.swarm.service(service)["Spec"] for service in self.services]
        return tasks, specs, self._in_tasks("md5sum /run/secrets/*"), self.owners()

    def is_adopted(self):
        used = {name for each in self.services for name in self.swarm.references(each).values()}
        return all("vault-bridge.adopted" in self.swarm.secret(n)["Spec"]["Labels"] for n in used)

    def move_in(self, site):
        """Follow the page, from the installed bridge to a confirmed rotation."""
        before, owners = self.state(), self.owners()
        output = site.follow(PAGE, CONVERT, COPY) + adopt(site)
        assert self.canary not in output
        assert "not copied" not in output
        eventually(self.is_adopted)
        status = site.sh("vault-bridge sync || true")
        assert "still uses the hand-made db_password_v1" in status
        assert "vault-bridge resume db_password" in status
        assert self.state() == before

        rotate = instead(script_of(PAGE, ROTATE), {"api_key": "db_password"})
        freed = "version 1 (was db_password_v2 in Docker) and the hand-made db_password_v1 may be"
        assert freed in " ".join(site.sh(f"new=rotated\n{rotate}").split())
        for service in self.services[:2]:
            assert self.swarm.read(service, "db_password") == ["rotated"]
        assert self.owners() == owners
        assert self.state()[0][2:] == before[0][2:]
