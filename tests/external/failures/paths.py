"""Where the programs, their libraries and their logs are."""

import os
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
PROGRAMS = HERE / "programs"
RECIPES = ROOT / "src/docs/recipes"

TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
LOGS = TARGET / "failures/logs"
RUST = TARGET / "failures/rust"
LANGUAGES = TARGET / "clients/languages"
PYTHON = TARGET / "applications/python/bin/python"
PYTHON_WITH_REDIS_5 = TARGET / "clients/redis-py-5.2.1/bin/python"
NODE_MODULES = [TARGET / "clients/node/node_modules", TARGET / "applications/node_modules"]
