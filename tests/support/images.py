"""Images built from this machine's Python and HAProxy, and a private registry.

Slow results are kept in the user's cache, and rebuilt when their inputs change.
"""

import compileall
import hashlib
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tarfile
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path

from image.collect import HOME, Tree, surround
from tests.support.lab import ROOT
from tests.support.processes import Server, alone_in
from tests.support.requirements import DEBOOTSTRAP, HAPROXY, static_busybox
from tests.support.swarm import Engine, PrivateSwarm

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "vault-swarm-bridge"

INTERPRETER = Path(sys.executable).resolve()

_RUN = ROOT / "requirements/run.txt"
_WHEEL = ROOT / "requirements/wheel.txt"
_COLLECT = ROOT / "image/collect.py"


class CommandFailed(Exception):
    """A command of the tests failed; the message has its error output."""


def import_bridge(swarm: Engine, name: str, package: Path = ROOT / "bridge") -> None:
    """Import an image of the bridge without a build, from the files that ``collect`` takes.

    It is set up by the same lines of the Dockerfile as one that is built.

    Args:
        package: The folder ``bridge`` of this checkout, or of a release.
    """
    with tempfile.TemporaryDirectory() as folder:
        tree = Path(folder, "tree.tar")
        pack_bridge(tree, package)
        _import(swarm, tree, name, _setup())


def pack_bridge(target: Path, package: Path = ROOT / "bridge") -> None:
    """Make an archive of all files of such an image.

    The bridge is compiled, as in an image that is built: else each health check compiles it again.
    """
    compileall.compile_dir(package, quiet=2)
    shutil.copyfile(_cached("tree", ".tar", _collect_tree, _RUN, _COLLECT), target)
    version = f"python{sys.version_info.major}.{sys.version_info.minor}"
    destination = HOME / "lib" / version / "site-packages/bridge"
    with tarfile.open(target, "a") as archive:
        for path in sorted([package, *package.rglob("*")]):
            if ".pyc." not in path.name:  # bytecode that another process is writing, and renames
                name = f".{destination / path.relative_to(package)}"
                archive.add(path, name, recursive=False, filter=_owned_by_root)


def import_django(swarm: Engine, name: str, project: Path) -> None:
    """Make an image with Django, gunicorn, `wget`, and a project's package."""
    requirements = ROOT / "requirements/django.txt"
    collect = partial(_collect_tree, requirements=requirements)
    with tempfile.TemporaryDirectory() as folder:
        tree = Path(folder, "tree.tar")
        shutil.copyfile(_cached("django", ".tar", collect, requirements, _COLLECT), tree)
        with tarfile.open(tree, "a", dereference=True) as archive:
            archive.add(project, project.name, filter=_owned_by_root)
            archive.add(static_busybox(), f".{HOME}/bin/wget")
            # Nothing is linked with it, but the C library loads it when the pool's threads exit.
            for library in Path("/usr/lib").glob("*/libgcc_s.so.1"):
                archive.add(library)
        settings = f"ENV DJANGO_SETTINGS_MODULE={project.name}.settings"
        _import(swarm, tree, name, [f"ENV PATH={HOME}/bin", settings])


def import_haproxy(swarm: Engine, name: str) -> None:
    """Make an image of this machine's HAProxy."""
    with tempfile.TemporaryDirectory() as folder:
        tree = Tree(Path(folder, "tree"))
        tree.root.mkdir()
        tree.add(Path(HAPROXY))
        tree.add(Path("/etc/ld.so.cache"))
        surround(tree)
        archive = Path(folder, "tree.tar")
        _pack(tree.root, archive)
        _import(swarm, archive, name, ["ENV PATH=/usr/sbin"])


def _owned_by_root(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = 0
    member.mode |= 0o444 | (0o111 if member.isdir() else 0)
    return member


def _setup() -> list[str]:
    """Return the instructions of the Dockerfile's last stage that set the image up."""
    text = re.sub(r"\\\n\s*", "", (ROOT / "Dockerfile").read_text().partition("FROM scratch")[2])
    instructions = ("ENV", "USER", "HEALTHCHECK", "ENTRYPOINT", "CMD")  # all that an import takes
    return [line for line in text.splitlines() if line.partition(" ")[0] in instructions]


def _import(swarm: Engine, tree: Path, name: str, setup: list[str]) -> None:
    changes = [word for line in setup for word in ("--change", line)]
    docker(swarm, "import", *changes, str(tree), name)


def _collect_tree(target: Path, requirements: Path = _RUN) -> None:
    """Make the tree of an image with Python and these requirements."""
    with tempfile.TemporaryDirectory() as folder:
        packages, tree = Path(folder, "packages"), Path(folder, "tree")
        install = ["install", "--quiet", "--disable-pip-version-check", "--require-hashes"]
        pip = [sys.executable, "-m", "pip", *install, "--no-compile"]
        _run(*pip, "--target", str(packages), "-r", str(requirements))
        _run(sys.executable, "-B", str(_COLLECT), str(tree), str(packages))
        _pack(tree, target)


def _pack(tree: Path, target: Path) -> None:
    with tarfile.open(target, "w") as archive:
        archive.add(tree, ".")


def wheels() -> Path:
    """Return a folder with the wheels that the bridge is built with, and runs with."""
    key = hashlib.sha256(_RUN.read_bytes() + _WHEEL.read_bytes()).hexdigest()[:16]
    folder = CACHE / f"wheels-{key}"
    with alone_in(CACHE):
        if not folder.exists():
            for old in CACHE.glob("wheels-*"):
                shutil.rmtree(old, ignore_errors=True)
            with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
                download = ["download", "--quiet", "--disable-pip-version-check", "--no-deps"]
                options = ["--only-binary", ":all:", "--require-hashes", "-r", str(_RUN)]
                options += ["-r", str(_WHEEL)]
                _run(
                    sys.executable, "-m", "pip", *download, "--dest", f"{scratch}/wheels", *options
                )
                Path(scratch, "wheels").rename(folder)
    return folder


def debian() -> Path:
    """Return the archive of a small Debian with Python, the base of an image that is built."""
    return _cached("debian", ".tar", _bootstrap_debian)


def debian_for_the_demo() -> Path:
    """Return ``debian`` with all downloads of the demo, since a private engine has no network.

    None is installed: the packages are in apt's cache, and the wheels in ``/wheels``.
    """
    base, locked = debian(), ROOT / "requirements/dev.txt"

    def add_downloads(target: Path) -> None:
        with tempfile.TemporaryDirectory() as folder:
            tree = Path(folder, "tree")
            tree.mkdir()
            _run("tar", "-xf", str(base), "-C", str(tree))
            (tree / "etc/apt/apt.conf.d/offline").write_text('Acquire::Retries "0";')
            apt = ("/usr/sbin/chroot", str(tree), "apt-get", "--yes", "--no-install-recommends")
            packages = ("make", "docker.io", "iproute2", "iptables", "busybox-static", "postgresql")
            _run(*apt, "update")
            _run(*apt, "install", "--download-only", *packages)
            download = ("download", "--no-deps", "-r", str(locked), "--dest", f"{tree}/wheels")
            _run(sys.executable, "-m", "pip", *download)
            _pack(tree, target)

    return _cached("demo", ".tar", add_downloads, locked)


def _bootstrap_debian(target: Path) -> None:
    """Build the archive with debootstrap, from this machine's package mirror."""
    sites = _run("apt-get", "indextargets", "--format", "$(SITE)", "Created-By: Packages")
    release = re.search(
        r"^VERSION_CODENAME=(\w+)", Path("/etc/os-release").read_text(), re.MULTILINE
    )
    assert release
    with tempfile.TemporaryDirectory() as folder:
        tree = Path(folder, "tree")
        site = sites.splitlines()[0]
        packages = "--include=ca-certificates"
        _run(DEBOOTSTRAP, "--variant=minbase", packages, release[1], str(tree), site)
        left_out = ("var/cache/apt/archives", "var/lib/apt/lists", "usr/share/doc", "proc", "sys")
        for path in left_out:
            shutil.rmtree(tree / path, ignore_errors=True)
        _add_python(Tree(tree))
        _pack(tree, target)


def _add_python(tree: Tree) -> None:
    """Add the tests' own interpreter, since Debian's may be too old for the bridge."""
    tree.add(INTERPRETER)
    library = Path(sysconfig.get_path("stdlib")).resolve()
    tree.add_folder(library, library)
    for module in ("venv", "ensurepip"):  # which an image of the bridge leaves out
        shutil.copytree(library / module, tree.at(library / module))
    compiled = [tree.at(INTERPRETER), *tree.at(library).glob("lib-dynload/*.so")]
    _run("strip", *map(str, compiled))  # as in Python's published images
    tree.at(Path("/usr/local/bin/python3")).symlink_to(INTERPRETER)


def _cached(name: str, suffix: str, make: Callable[[Path], None], *sources: Path) -> Path:
    """Return a file from the cache; build it if there is none for these sources."""
    parts = [sys.version.encode(), *(source.read_bytes() for source in sources)]
    key = hashlib.sha256(b"\n".join(parts)).hexdigest()[:16]
    cached = CACHE / f"{name}-{key}{suffix}"
    with alone_in(CACHE):
        if not cached.exists():
            for old in CACHE.glob(f"{name}-*{suffix}"):
                old.unlink(missing_ok=True)
            with tempfile.NamedTemporaryFile(dir=CACHE, suffix=suffix, delete=False) as file:
                scratch = Path(file.name)
            try:
                make(scratch)
                scratch.rename(cached)
            finally:
                scratch.unlink(missing_ok=True)
    return cached


class Registry:
    """A registry that the engine of a private swarm reaches, and nobody else.

    Args:
        folder: For its images and its log; created here.
    """

    ADDRESS = "127.0.0.1:5000"

    def __init__(self, swarm: PrivateSwarm, folder: Path) -> None:
        folder.mkdir()
        self._swarm = swarm
        config = folder / "config.yml"
        config.write_text(
            f"version: 0.1\nlog: {{level: error}}\nhttp: {{addr: '{self.ADDRESS}'}}\n"
            f"storage: {{filesystem: {{rootdirectory: {folder}/images}}}}\n"
        )
        command = [*swarm.in_own_network(), "docker-registry", "serve", str(config)]
        self._server = Server(command, folder / "log", {"PATH": os.environ["PATH"]})

    def push(self, image: str) -> str:
        """Push an image; return its name by digest."""
        name = f"{self.ADDRESS}/{image.partition(':')[0]}"
        docker(self._swarm, "tag", image, f"{name}:pushed")
        self._server.wait_until(lambda: _try_push(self._swarm, f"{name}:pushed"))
        inspect = ("image", "inspect", "--format", "{{index .RepoDigests 0}}", f"{name}:pushed")
        return docker(self._swarm, *inspect).strip()

    def close(self) -> None:
        """Stop it."""
        self._server.kill()


def _try_push(swarm: PrivateSwarm, name: str) -> bool:
    try:
        docker(swarm, "push", name)
    except CommandFailed:
        return False
    return True


def docker(swarm: Engine, *arguments: str, **environ: str) -> str:
    """Run Docker's command line; return its output.

    `docker service` reads a spec and writes it back, so it is repeated after a concurrent write.
    """
    run = partial(
        _run, "docker", *arguments, DOCKER_HOST=swarm.host, DOCKER_BUILDKIT="0", **environ
    )
    for _ in range(5):
        try:
            return run()
        except CommandFailed as error:
            if arguments[0] != "service" or "update out of sequence" not in str(error):
                raise
    return run()


def _run(*command: str, **environ: str) -> str:
    result = subprocess.run(
        command, env={**os.environ, **environ}, capture_output=True, text=True, check=False
    )
    if result.returncode:
        raise CommandFailed(f"{' '.join(command)}: {result.stderr[-2000:]}")
    return result.stdout
