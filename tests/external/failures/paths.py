"""Where the programs, their libraries and their logs are. It also puts the harness on the path."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))

from harness import ROOT, TARGET

HERE = Path(__file__).resolve().parent
PROGRAMS = HERE / "programs"
RECIPES = ROOT / "src/docs/recipes"

LOGS = TARGET / "failures/logs"
RUST = TARGET / "failures/rust"
LANGUAGES = TARGET / "clients/languages"
PYTHON = TARGET / "applications/python/bin/python"
PYTHON_WITH_REDIS_5 = TARGET / "clients/redis-py-5.2.1/bin/python"
NODE_MODULES = [TARGET / "clients/node/node_modules", TARGET / "applications/node_modules"]
