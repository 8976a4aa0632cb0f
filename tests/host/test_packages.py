"""Each target installs only what it uses, and the host gets no service by that."""

import pytest

from tests.host.installed import postgres_packages
from tests.host.operator_shell import MAKE
from tests.host.stand_in import StandInHost
from tests.support.requirements import static_busybox

pytestmark = pytest.mark.delivery

_OWN_UNIT = """\
[Service]
ExecStart={busybox} httpd -f -p 127.0.0.1:9090
[Install]
WantedBy=multi-user.target
"""

_PYTHON_3_14 = """\
#!/bin/sh
[ "$1" = -V ] && exec echo Python 3.14.8
exec /usr/bin/python3 -c "import sys; sys.version_info = (3, 14, 8); $2"
"""


def test_nothing_that_is_installed_listens_now_or_after_a_reboot(host: StandInHost) -> None:
    postgres = postgres_packages(host) | {"postgresql"}
    others = {"openssh-server", "docker-registry", "haproxy"}
    host.take_away(postgres | others)
    # The user's own unit has the name of a package's, and their policy lets every service start.
    unit = _OWN_UNIT.format(busybox=static_busybox())
    host.write("/etc/systemd/system/haproxy.service", unit)
    host.write("/usr/sbin/policy-rc.d", "#!/bin/sh\nexit 0\n", 0o755)
    host.run("systemctl enable --now haproxy postgresql")
    packages, units = host.packages(), host.enabled_units()

    host.run(f"{MAKE} setup")
    assert "postgresql" in host.packages() - packages <= postgres
    host.run(f"{MAKE} needs-delivery")
    assert others <= host.packages()

    assert host.enabled_units() == units
    assert host.listeners() == {"tcp 127.0.0.1:9090"}
    assert host.run("cat /usr/sbin/policy-rc.d*") == "#!/bin/sh\nexit 0"
    host.reboot()
    assert host.listeners() == {"tcp 127.0.0.1:9090"}


def test_an_old_python_is_refused_before_anything_is_installed(host: StandInHost) -> None:
    host.take_away(["busybox-static"])
    host.write("/srv/python", _PYTHON_3_14, 0o755)
    packages = host.packages()

    for target in ("demo", "test", "quick", "image", "docs-site", "test-delivery"):
        output = host.run(f"make {target} PYTHON=/srv/python VENV=/srv/venv", code=2)
        assert "3.15" in output
        assert "PYTHON=" in output

    assert host.packages() == packages
    assert not host.file("/srv/venv").exists()


def test_a_busybox_that_needs_libraries_is_not_replaced(host: StandInHost) -> None:
    """Debian's installer puts one on each host, for the initramfs."""
    host.take_away(["busybox-static"])
    host.run("rm -f build/busybox; cp /bin/true /bin/busybox")

    host.run(f"{MAKE} needs-demo")

    host.run("cmp /bin/true /bin/busybox")
    assert host.run("build/busybox echo static") == "static"
