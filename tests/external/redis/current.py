#!/usr/bin/env python3
"""Installs a current Redis from conda-forge below target/, and prints the path of its server.

Debian 12 has only Redis 7.0. This uses micromamba if it is there, and otherwise conda's library
py-rattler, which needs Python's venv.
"""

import os
import shutil
import subprocess
import sys
import tempfile

from servers import TARGET

VERSION = "8.8.0"
RATTLER = "py-rattler==0.28.0"

INSTALL_WITH_RATTLER = """
import asyncio, sys, rattler

async def main(prefix, package):
    system = rattler.VirtualPackage.detect()
    records = await rattler.solve(["conda-forge"], [package], virtual_packages=system)
    await rattler.install(records, prefix, show_progress=False)

asyncio.run(main(*sys.argv[1:]))
"""


def run(*command):
    subprocess.run(command, stdout=sys.stderr, check=True)


def install(prefix):
    package = f"redis-server=={VERSION}"
    if shutil.which("micromamba"):
        run("micromamba", "create", "-qy", "--prefix", prefix, "--channel", "conda-forge", package)
        return
    with tempfile.TemporaryDirectory() as tools:
        run(sys.executable, "-m", "venv", tools)
        run(f"{tools}/bin/pip", "install", "--quiet", RATTLER)
        run(f"{tools}/bin/python", "-c", INSTALL_WITH_RATTLER, prefix, package)


def server():
    """The program that REDIS_SERVER names, or else the current Redis, which is installed once."""
    if "REDIS_SERVER" in os.environ:
        return os.environ["REDIS_SERVER"]
    prefix = TARGET / f"redis-{VERSION}"
    if not (prefix / "complete").exists():
        shutil.rmtree(prefix, ignore_errors=True)
        install(prefix)
        (prefix / "complete").touch()
    return str(prefix / "bin" / "redis-server")


if __name__ == "__main__":
    print(server())
