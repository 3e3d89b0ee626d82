"""Installs a package of conda-forge into a new folder. Usage: conda_install.py FOLDER PACKAGE

It prefers micromamba, which knows the user's mirrors. Debian has no package of that, so it otherwise uses rattler, the
conda project's own library.
"""

import asyncio
import os
import shutil
import sys


async def install_with_rattler(folder: str, package: str) -> None:
    import rattler  # a machine with micromamba does not need it

    records = await rattler.solve(["conda-forge"], [package], virtual_packages=rattler.VirtualPackage.detect())
    await rattler.install(records, folder, show_progress=False)


def main(folder: str, package: str) -> None:
    if shutil.which("micromamba"):
        os.execvp("micromamba", ["micromamba", "create", "-y", "-p", folder, "-c", "conda-forge", package])
    asyncio.run(install_with_rattler(folder, package))
    os._exit(0)  # rattler's threads can abort the process if they call Python while it shuts down


if __name__ == "__main__":
    main(*sys.argv[1:])
