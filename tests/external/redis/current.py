#!/usr/bin/env python3
"""Installs a current Redis from conda-forge below target/, and prints the path of its server.
The tests that need Valkey get it in the same way.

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
VALKEY_VERSION = "9.1.0"
RATTLER = "py-rattler==0.30.2"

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


def install(prefix, package):
    if shutil.which("micromamba"):
        run("micromamba", "create", "-qy", "--prefix", prefix, "--channel", "conda-forge", package)
        return
    with tempfile.TemporaryDirectory() as tools:
        run(sys.executable, "-m", "venv", tools)
        run(f"{tools}/bin/pip", "install", "--quiet", RATTLER)
        run(f"{tools}/bin/python", "-c", INSTALL_WITH_RATTLER, prefix, package)


def installed(name, version):
    """The path of the server of Redis or Valkey, which is installed once."""
    prefix = TARGET / f"{name}-{version}"
    if not (prefix / "complete").exists():
        shutil.rmtree(prefix, ignore_errors=True)
        install(prefix, f"{name}-server=={version}")
        (prefix / "complete").touch()
    return str(prefix / "bin" / f"{name}-server")


def server():
    """The program that REDIS_SERVER names, or else the current Redis."""
    return os.environ.get("REDIS_SERVER") or installed("redis", VERSION)


def valkey_server():
    """The program that VALKEY_SERVER names, or else the current Valkey."""
    return os.environ.get("VALKEY_SERVER") or installed("valkey", VALKEY_VERSION)


if __name__ == "__main__":
    print(server())
