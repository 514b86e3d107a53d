"""Writes what the static programs contain: a software bill of materials in the format CycloneDX, and the licences.

usage: bill_of_materials.py DIRECTORY SOURCES VERSION TREE

DIRECTORY has the sysroot/ and the build/ of one processor, and SOURCES the archives of the pinned libraries. TREE gets
sbom.cdx.json and licenses/. The components are taken from the linker's maps, so a library from outside the sysroot is
an error."""

import hashlib
import json
import re
import shutil
import sys
import tarfile
from pathlib import Path
from typing import Any
from urllib.parse import quote

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = ("lockstepd", "lockstep")
HEADERS_ONLY = ("libhnswlib-dev",)  # which no map names

Component = dict[str, Any]


def linked_files(build: Path) -> set[Path]:
    """The archives and objects that the programs were linked from, except those that the build has made."""
    maps = "".join((build / f"{program}.map").read_text() for program in PROGRAMS)
    # A line has an address, a load address, a size, an alignment, and then ARCHIVE(OBJECT):(SECTION) or OBJECT:(SECTION).
    names = set(re.findall(r"(?m)^(?: +[0-9a-f]+){4} +(.+?\.[ao])(?:\(|:\()", maps))
    return {path for name in names if not (path := (build / name).resolve()).is_relative_to(build)}


def packages_with(sysroot: Path, files: set[Path]) -> set[str]:
    owners = {sysroot / line.lstrip("/"): listing.stem for listing in (sysroot / "contents").glob("*.list")
              for line in listing.read_text().splitlines()}
    if strangers := sorted(str(path) for path in files if path not in owners):
        sys.exit("error: linked from no package of the sysroot: " + ", ".join(strangers))
    return {owners[path] for path in files}


def debian_component(sysroot: Path, package: str, licenses: Path) -> Component:
    """Names the source package, as Debian's security tracker does, and copies its licence."""
    fields = dict(re.findall(r"(?m)^([\w-]+): (.*)", (sysroot / "contents" / f"{package}.control").read_text()))
    name, _, source_version = fields.get("Source", package).partition(" ")
    version = source_version.strip("()") or fields["Version"]
    release = (sysroot / "etc/debian_version").read_text().split(".")[0]
    shutil.copyfile(sysroot / "usr/share/doc" / package / "copyright", licenses / f"{name}.txt")
    return {"type": "library", "name": name, "version": version, "supplier": {"name": "Debian"},
            "purl": f"pkg:deb/debian/{quote(name)}@{quote(version, safe=':')}?arch=source&distro=debian-{release}"}


def pinned_licence(archive: Path) -> bytes:
    """Lua BitOp has its licence in the first comment of its source."""
    with tarfile.open(archive) as tar:
        for member in tar:
            name = member.name.partition("/")[2]
            if name in ("LICENSE", "COPYRIGHT", "bit.c") and (file := tar.extractfile(member)):
                return file.read().partition(b"*/")[0] if name == "bit.c" else file.read()
    sys.exit(f"error: {archive} has no licence")


def pinned_components(sources: Path, licenses: Path) -> list[Component]:
    pins = dict(re.findall(r"(?m)^set\(PIN_(\S+) (\S+)\)$", (ROOT / "cmake/pins.cmake").read_text()))
    components = []
    for name in sorted(key.removesuffix("_VERSION") for key in pins if key.endswith("_VERSION")):
        version = pins[f"{name}_VERSION"]
        url = pins[f"{name}_URL"].replace(f"${{PIN_{name}_VERSION}}", version)
        (licenses / f"{name}.txt").write_bytes(pinned_licence(sources / f"{name}-{version}.tar.gz"))
        components.append({"type": "library", "name": name, "version": version,
                           "purl": f"pkg:generic/{name}@{version}?download_url={quote(url, safe='')}"})
    return components


def program_component(tree: Path, program: str) -> Component:
    digest = hashlib.sha256((tree / "bin" / program).read_bytes()).hexdigest()
    return {"type": "file", "name": f"bin/{program}", "hashes": [{"alg": "SHA-256", "content": digest}]}


def main(directory: Path, sources: Path, version: str, tree: Path) -> None:
    sysroot, licenses = directory / "sysroot", tree / "licenses"
    shutil.copytree(sysroot / "usr/share/common-licenses", licenses / "common-licenses")  # Debian's texts refer to these
    packages = packages_with(sysroot, linked_files(directory / "build")).union(HEADERS_ONLY)
    libraries = [debian_component(sysroot, package, licenses) for package in sorted(packages)]
    libraries += pinned_components(sources, licenses)
    by_purl = {library["purl"]: {**library, "bom-ref": library["purl"]} for library in libraries}
    product = {"type": "application", "bom-ref": "lockstep", "name": "lockstep", "version": version,
               "licenses": [{"license": {"id": "Apache-2.0"}}],
               "components": [program_component(tree, program) for program in PROGRAMS]}
    bill = {"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1, "metadata": {"component": product},
            "components": list(by_purl.values()), "dependencies": [{"ref": "lockstep", "dependsOn": list(by_purl)}]}
    (tree / "sbom.cdx.json").write_text(json.dumps(bill, indent=2) + "\n")


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), Path(sys.argv[2]), sys.argv[3], Path(sys.argv[4]))
