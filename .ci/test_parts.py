"""Tests the rules by which .ci/parts divides tests."""

import runpy
import subprocess
import unittest
from pathlib import Path

parts = runpy.run_path(str(Path(__file__).with_name("parts")))


def assign(*names, quick=(), ignored=(), module="health"):
    def named(some):
        return [f"queuebox-tests::it scenarios::{module}::{name}" for name in some]

    found = parts["assign"](set(named(names)), set(named(quick)), set(named(ignored)))
    return [found.get(test) for test in named(names)]


class Parts(unittest.TestCase):
    def test_the_gate_runs_a_scenario_on_one_server(self):
        self.assertEqual(assign("a::on_sqlite", "a::on_postgres", "a::on_mysql"), ["databases", "gate", "mysql"])
        self.assertEqual(assign("a_on_mysql::on_kafka", "a_on_mysql::on_nats"), ["brokers", "gate"])

    def test_a_further_scenario_has_its_own_part(self):
        self.assertEqual(assign("a::on_sqlite", "a::on_postgres", "b", module="new"), ["databases", "scenarios", "scenarios"])

    def test_a_quick_scenario_is_not_repeated(self):
        self.assertEqual(assign("a::on_sqlite", "a::on_postgres", quick=["a::on_sqlite"]), ["quick", "databases"])

    def test_a_scenario_without_a_copy_is_in_the_gate(self):
        self.assertEqual(assign("a::on_mysql", "b_on_kafka", "c"), ["gate"] * 3)

    def test_a_test_that_nothing_would_run_has_no_part(self):
        found = assign("a", "full::b::on_mysql", "on_sqlserver::c", ignored=["a", "on_sqlserver::c"])
        self.assertEqual(found, [None, None, "sqlserver"])

    def test_dev_takes_the_name_of_a_part_for_that_part(self):
        script = """eval "$(sed -n '/^expand()/,/^}/p' dev)" && expand "$0" """
        for part in parts["PARTS"]:
            steps = subprocess.check_output(["bash", "-c", script, part], cwd=Path(__file__).parent.parent, text=True)
            self.assertIn(part, steps.split())

    def test_a_change_selects_the_parts_that_it_touches(self):
        self.assertEqual(parts["changed"](["docs/guide/concepts.md", ""]), [])
        self.assertEqual(parts["changed"](["crates/stores/mysql/src/lib.rs"]), ["mysql"])
        self.assertEqual(parts["changed"](["crates/stores/sql/src/lib.rs"]), ["scenarios", "databases", "mysql", "sqlserver"])
        self.assertEqual(parts["changed"](["crates/engine/src/forward.rs"]), ["scenarios", "worlds"])
        self.assertEqual(parts["changed"](["crates/cli/src/completions.rs"]), ["scenarios"])
        self.assertEqual(parts["changed"](["docs/tutorials/handlers.md"]), ["scenarios"])
        self.assertEqual(parts["changed"](["docs/tutorials/postgres-to-kafka.md"]), ["brokers"])
        self.assertEqual(parts["changed"](["Cargo.lock"]), list(parts["PARTS"]))


if __name__ == "__main__":
    unittest.main()
