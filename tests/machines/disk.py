"""Builds what a machine boots: Debian's kernel, and a disk with this host's Docker and Python."""

import hashlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

import psycopg

from image.collect import Tree, collect, surround
from tests.support.lab import ROOT
from tests.support.processes import alone_in
from tests.support.requirements import static_busybox

CACHE = ROOT / "build/machines/cache"

_PATH = f"{os.environ['PATH']}:/usr/sbin:/sbin"
_INIT = Path(__file__).with_name("init.sh")
_BUSYBOX = Path("/bin/busybox")
_XTABLES = Path("/usr/lib/x86_64-linux-gnu/xtables")
_PROGRAMS = (
    *("dockerd", "docker-init", "docker-proxy"),
    *("containerd", "containerd-shim-runc-v2", "runc"),
    *("xtables-nft-multi", "kmod"),
)
_ALIASES = {"iptables": "xtables-nft-multi", "ip6tables": "xtables-nft-multi", "modprobe": "kmod"}
_APPLETS = ("hostname", "ip", "mkdir", "mount", "sh", "sleep", "sync")
_BOOT_MODULES = ("virtio_pci", "virtio_blk", "crc32c_generic", "ext4")
_CONTAINERD = 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\n'
_PACKAGES = {
    "qemu-system-x86_64": "qemu-system-x86",
    "depmod": "kmod",
    "cpio": "cpio",
    "mkfs.ext4": "e2fsprogs",
    "xtables-nft-multi": "iptables",
}


@dataclass(frozen=True, slots=True)
class BootFiles:
    """The kernel, its initial file system, and the disk of a machine that has never run."""

    kernel: Path
    initrd: Path
    disk: Path

    @classmethod
    def in_folder(cls, folder: Path) -> BootFiles:
        return cls(folder / "kernel", folder / "initrd", folder / "disk")


def missing() -> list[str]:
    """Return an instruction for each missing requirement of the machines."""
    instructions = []
    if os.uname().machine != "x86_64" or not _kernel_package():
        instructions.append("use Debian on x86-64, where apt has the package linux-image-amd64")
    for program, package in _PACKAGES.items():
        if not shutil.which(program, path=_PATH):
            instructions.append(f"install {package}")
    return instructions


def boot_files() -> BootFiles:
    """Return the files from the cache, and build them first if their inputs have changed."""
    digest = hashlib.sha256(f"{sys.version} {psycopg.__version__} {_kernel_package()}".encode())
    for source in (Path(__file__), _INIT, ROOT / "image/collect.py", *map(_program, _PROGRAMS)):
        digest.update(source.read_bytes())
    folder = CACHE / f"boot-{digest.hexdigest()[:16]}"
    with alone_in(CACHE):
        if not folder.exists():
            print("Building the machines' disk ...", flush=True)
            for outdated in CACHE.glob("boot-*"):
                shutil.rmtree(outdated)
            with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
                _build(Path(scratch)).rename(folder)
    return BootFiles.in_folder(folder)


def _build(scratch: Path) -> Path:
    """Build the files, and return their folder."""
    folder = scratch / "boot"
    folder.mkdir()
    files = BootFiles.in_folder(folder)
    tree = Tree(scratch / "root")
    tree.root.mkdir()
    _add_python(tree, scratch / "packages")
    _add_system(tree)

    _run("dpkg-deb", "--extract", _download_kernel(), scratch / "kernel")
    (kernel,) = (scratch / "kernel").glob("boot/vmlinuz-*")
    release = kernel.name.removeprefix("vmlinuz-")
    kernel.rename(files.kernel)
    modules = next((scratch / "kernel").glob("**/lib/modules"))
    modules.rename(tree.root / "lib/modules")
    _run("depmod", "--basedir", tree.root, release)

    files.initrd.write_bytes(_initrd(tree.root, release, scratch / "initrd"))
    _run("mkfs.ext4", "-q", "-d", tree.root, files.disk, "4G")
    return folder


def _add_python(tree: Tree, packages: Path) -> None:
    """Add Python and libpq, which the tasks mount: importing them as an image would be slow."""
    libraries = Path(psycopg.__file__).parents[1] / "psycopg_binary.libs"
    shutil.copytree(libraries, packages / libraries.name)
    collect(tree, [packages])
    surround(tree)


def _add_system(tree: Tree) -> None:
    """Add the engine and all that ``init.sh`` needs."""
    for folder in ("/applets", "/dev", "/proc", "/sys", "/usr/sbin", "/var/lib"):
        tree.folder(Path(folder))
    tree.at(Path("/var/run")).symlink_to("/run")
    for file in (_BUSYBOX, Path("/etc/protocols"), *_XTABLES.iterdir()):
        tree.add(file)
    for name in _APPLETS:
        tree.at(Path("/applets", name)).symlink_to(_BUSYBOX)
    for name in (*_PROGRAMS, *_ALIASES):
        program = _program(_ALIASES.get(name, name)).resolve()
        tree.add(program)
        link = tree.at(Path("/usr/sbin", name))
        if not os.path.lexists(link):
            link.symlink_to(program)
    if not os.path.lexists(tree.at(Path("/sbin"))):
        tree.at(Path("/sbin")).symlink_to("usr/sbin")  # the kernel runs /sbin/modprobe
    tree.write(Path("/etc/containerd.toml"), _CONTAINERD)
    tree.write(Path("/etc/resolv.conf"), "nameserver 127.0.0.1\n")
    tree.write(Path("/init"), _INIT.read_text(), 0o755)


def _initrd(root: Path, release: str, folder: Path) -> bytes:
    """Return an archive that mounts the disk: Debian's kernel needs modules for that."""
    for name in ("dev", "disk"):
        (folder / name).mkdir(parents=True)
    shutil.copy(static_busybox(), folder)
    options = ("--dirname", root, "--set-version", release, "--show-depends", "--all")
    listing = _run("modprobe", *options, *_BOOT_MODULES).decode()
    script = ["#!/busybox sh"]
    for module in dict.fromkeys(re.findall(r"^insmod (\S+)", listing, re.MULTILINE)):
        shutil.copy(module, folder)
        script.append(f"/busybox insmod /{Path(module).name}")
    script += [
        "/busybox mount -t devtmpfs devtmpfs /dev",
        "/busybox mount -t ext4 /dev/vda /disk",
        "exec /busybox switch_root /disk /init\n",
    ]
    (folder / "init").write_text("\n".join(script))
    (folder / "init").chmod(0o755)
    names = "\n".join(path.name for path in folder.iterdir())
    return _run("cpio", "--create", "--format=newc", cwd=folder, stdin=names.encode())


def _kernel_package() -> str | None:
    if not shutil.which("apt-cache"):
        return None
    command = ["apt-cache", "depends", "linux-image-amd64"]
    listing = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    match = re.search(r"linux-image-\d\S+", listing)
    return match[0] if match else None


def _download_kernel() -> Path:
    """Return the kernel's package, which is never installed on this host."""
    package = _kernel_package()
    assert package
    if not any(CACHE.glob(f"{package}_*.deb")):
        print(f"Downloading {package} ...", flush=True)
        for outdated in CACHE.glob("*.deb"):
            outdated.unlink()
        with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
            _run("apt-get", "download", package, cwd=Path(scratch))
            (file,) = Path(scratch).iterdir()
            file.rename(CACHE / file.name)
    return next(CACHE.glob(f"{package}_*.deb"))


def _program(name: str) -> Path:
    path = shutil.which(name, path=_PATH)
    if path is None:
        raise FileNotFoundError(f"{name} is not installed; it comes with docker.io")
    return Path(path)


def _run(*command: str | Path, cwd: Path | None = None, stdin: bytes = b"") -> bytes:
    environ = {**os.environ, "PATH": _PATH}
    result = subprocess.run(
        command, cwd=cwd, env=environ, input=stdin, capture_output=True, check=False
    )
    if result.returncode:
        raise RuntimeError(f"{command[0]} failed: {result.stderr.decode()[-2000:]}")
    return result.stdout
