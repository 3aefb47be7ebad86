"""Gets Debian packages that fit the nodes' processor and C library, and unpacks them into the cache.

This machine's apt downloads them if its programs run on the nodes. Otherwise, as on macOS, Fedora, or an Ubuntu that is
newer than the nodes, apt runs in a container of the node image.
"""

import re
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from capsize.cluster.fetch.cache import fetch, find_member, once
from capsize.cluster.fetch.platforms import nodes_platform, this_machine
from capsize.cluster.fetch.unpacking import unpack_file

ON_EVERY_HOST = frozenset({"libc6", "libgcc-s1", "libc-bin"})


class LocalApt:
    """This machine's apt."""

    def query(self, *words: str) -> str:
        """Return the output of apt-cache."""
        argv = ["env", "LC_ALL=C", "apt-cache", *words]  # it translates "Depends"
        return subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False).stdout

    def download(self, packages: Sequence[str], folder: Path, what: str) -> None:
        """Put the packages' .deb files into `folder`. Raises FetchError about `what` if that fails."""
        fetch(["apt-get", "download", "--quiet", *packages], what, cwd=folder)


if TYPE_CHECKING:
    from capsize.cluster.fetch.images import ContainerApt

    Apt = LocalApt | ContainerApt


def from_debian(package: str, member: str) -> Path:
    """Return the file `member` of a Debian package, in the version that apt offers.

    Raises AdapterError with one line if no apt has packages for the nodes, or apt cannot download the package.
    """
    return find_member(_unpacked(package), member, package)


def debian_release(package: str) -> str:
    """Return the release of the software in the Debian package that `from_debian` uses."""
    (archive,) = _unpacked(package).glob("*.deb")
    return upstream(archive.name)


def upstream(archive: str) -> str:
    """Return the release from the file name of a Debian package, without Debian's own suffixes.

    >>> upstream("go-dqlite_1.11.5-1+b4_amd64.deb"), upstream("thing_2%3a3.4~rc1+dfsg-2_all.deb")
    ('1.11.5', '3.4')
    """
    version = archive.split("_")[1].rpartition("%3a")[2]
    return re.split(r"[-+~]", version)[0]


def installed_from_debian(*packages: str) -> Path:
    """Return a folder with the files of Debian packages and of all dependencies that a minimal host may lack.

    `usr/lib/erlang` in it is what a host would have at /usr/lib/erlang. The packages' install scripts are not run.
    """
    return _once(f"{'+'.join(packages)}-installed", lambda apt, work: _install(apt, packages, work))


def libraries_from_debian(package: str) -> Path:
    """Return a folder with the shared libraries that a Debian package needs.

    Upload it and add it to LD_LIBRARY_PATH. It does not contain the C library, which must be the host's own.
    """
    return _once(f"{package}-libraries", lambda apt, work: _gather_libraries(apt, package, work))


def cache_name(name: str) -> str:
    """Return the cache folder for Debian's files `name`; it depends on which apt is used."""
    if _local_apt_fits():
        return f"debian/{name}"
    return f"debian/{name}-of-node-image-{nodes_platform().name}"


def _local_apt_fits() -> bool:
    return shutil.which("apt-get") is not None and nodes_platform().runs_programs_of(this_machine())


def _once(name: str, fill: Callable[[Apt, Path], None]) -> Path:
    def fill_with_apt(work: Path) -> None:
        if _local_apt_fits():
            fill(LocalApt(), work)
            return
        from capsize.cluster.fetch.images import apt_in_container  # here, because importing docker takes long

        with apt_in_container(name) as apt:
            fill(apt, work)

    return once(cache_name(name), fill_with_apt, doing=f"fetching {name} from Debian")


def _unpacked(package: str) -> Path:
    """Return a folder with a package's files and its .deb."""

    def fill(apt: Apt, work: Path) -> None:
        apt.download([package], work, f"the Debian package {package}")
        (archive,) = work.iterdir()
        unpack_file(archive, work)

    return _once(package, fill)


def _gather_libraries(apt: Apt, package: str, work: Path) -> None:
    """Copy the shared objects from all library packages that `package` depends on, directly or not."""
    names, todo = set[str](), [package]
    while todo:
        listed = apt.query("depends", "--important", todo.pop())
        lines = [line.split(":", 1) for line in listed.splitlines() if line.startswith("  Depends:")]
        new = {name.strip() for _, name in lines if name.strip().startswith(("lib", "zlib"))} - names - ON_EVERY_HOST
        names |= new
        todo += new
    if not names:  # apt-get download needs at least one name
        return
    with tempfile.TemporaryDirectory(dir=work) as spare:
        apt.download(sorted(names), Path(spare), f"the libraries of {package}")
        for archive in sorted(Path(spare).glob("*.deb")):
            unpack_file(archive, archive.with_suffix(""))
        for library in Path(spare).rglob("lib*.so.*"):
            if library.is_file():  # also through a link
                shutil.copy(library, work / library.name)


def _install(apt: Apt, packages: Sequence[str], work: Path) -> None:
    """Unpack the packages and their dependencies into one folder; of alternatives, take the first."""
    needs = _dependencies(apt.query("depends", "--recurse", "--important", *packages))
    names, todo = set(packages), list(packages)
    while todo:
        new = set(needs.get(todo.pop(), ())) - names
        names |= new
        todo += new
    names -= _essential(apt, names) - set(packages)
    with tempfile.TemporaryDirectory(dir=work.parent) as spare:
        apt.download(sorted(names), Path(spare), " and ".join(packages))
        for archive in sorted(Path(spare).glob("*.deb")):
            unpack_file(archive, work)


def _dependencies(listed: str) -> dict[str, list[str]]:
    """Return the dependencies of each listed package: the first of alternatives, and no virtual packages.

    >>> _dependencies("mail\\n |Depends: exim4\\n  Depends: <mta>\\n  Depends: libc6\\nexim4\\n")
    {'mail': ['exim4', 'libc6'], 'exim4': []}
    """
    needs: dict[str, list[str]] = {}
    chosen: list[str] = []
    chosen_already = False
    for line in listed.splitlines():
        kind, _, name = line.partition(": ")
        if not line.startswith(" "):
            chosen = needs.setdefault(line.strip(), [])
        elif kind.strip(" |") in ("Depends", "PreDepends"):
            if not chosen_already and not name.startswith("<"):
                chosen.append(name.strip())
            chosen_already = kind.startswith(" |")
    return needs


def _essential(apt: Apt, packages: Iterable[str]) -> set[str]:
    """Return the packages that even a minimal Debian has."""
    essential: set[str] = set()
    name = ""
    for line in apt.query("show", "--no-all-versions", *sorted(packages)).splitlines():
        if line.startswith("Package: "):
            name = line.partition(" ")[2]
        elif line in ("Priority: required", "Priority: important"):
            essential.add(name)
    return essential
