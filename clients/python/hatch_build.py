"""Puts the statements that all client libraries share into the package."""

from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class StatementsHook(BuildHookInterface[Any]):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        # A source distribution has them already, and an editable install reads them from the checkout.
        if version != "editable" and not Path(self.root, "src/queuebox/sql").exists():
            for dialect in ("postgresql", "mysql", "sqlite", "testing"):
                build_data["force_include"][f"../sql/{dialect}"] = f"src/queuebox/sql/{dialect}"
