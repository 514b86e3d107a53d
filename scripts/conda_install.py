"""Installs packages of conda-forge into a new folder. toolchain.sh runs it with the machine's Python, which may be old.

usage: conda_install.py FOLDER PACKAGE[=VERSION]...
"""

import asyncio
import sys
import tempfile
from pathlib import Path

import rattler  # type: ignore[import-not-found]  # only in the environment that toolchain.sh makes


async def install(folder: Path, packages: list[str]) -> None:
    with tempfile.TemporaryDirectory(dir=folder.parent) as cache:
        records = await rattler.solve(["conda-forge"], packages, gateway=rattler.Gateway(cache_dir=Path(cache, "index")),
                                      virtual_packages=rattler.VirtualPackage.detect())
        await rattler.install(records, folder, cache_dir=Path(cache, "packages"), show_progress=False)


if __name__ == "__main__":
    asyncio.run(install(Path(sys.argv[1]), sys.argv[2:]))
