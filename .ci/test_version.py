"""Tests .ci/version on a copy of the files that it maintains."""

import runpy
import shutil
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
script = runpy.run_path(str(ROOT / ".ci/version"))
check, set_version, VersionError = script["check"], script["set_version"], script["VersionError"]


class Version(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for path in dict(script["places"](ROOT)):
            copy = self.root / path.relative_to(ROOT)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(path, copy)
        set_version(self.root, "77.0.0")

    def replace(self, name, old, new):
        (self.root / name).write_text((self.root / name).read_text().replace(old, new))

    def test_a_new_guide_gets_the_version_in_the_names_of_artifacts(self):
        guide = self.root / "docs/new.md"
        text = "queuebox:{0} queuebox-{0}-x86_64.tar.gz queuebox_inbox-{1}-py3-none-any.whl, since QueueBox 77.0.0"
        guide.write_text(text.format("77.0.0", "77.0.0"))
        for version, of_wheel in [("77.10.0-rc.1", "77.10.0rc1"), ("77.10.0", "77.10.0")]:
            set_version(self.root, version)
            check(self.root)
            self.assertEqual(guide.read_text(), text.format(version, of_wheel))

    def test_dependencies_keep_their_versions(self):
        self.assertNotIn('"77.0.0"\nsource', (self.root / "Cargo.lock").read_text())
        for name, count in [("Cargo.toml", 1), ("clients/java/pom.xml", 1), ("clients/typescript/package-lock.json", 2)]:
            self.assertEqual((self.root / name).read_text().count("77.0.0"), count, name)

    def test_files_that_differ_are_named_and_only_they_are_written(self):
        chart = "charts/queuebox/Chart.yaml"
        self.replace(chart, "appVersion: 77", "appVersion: 76")
        self.replace("README.md", "77.0.0", "75.0.0")
        with self.assertRaisesRegex(VersionError, rf"{chart}:\d+: 76.0.0\n  README.md:\d+: 75.0.0"):
            check(self.root)
        self.assertEqual(set_version(self.root, "77.0.0"), [self.root / "README.md", self.root / chart])

    def test_a_package_without_a_version_stops_the_change(self):
        self.replace("clients/python/pyproject.toml", "77.0.0", "next")
        with self.assertRaisesRegex(VersionError, "pyproject.toml: no version found"):
            set_version(self.root, "78.0.0")
        self.assertIn("77.0.0", (self.root / "Cargo.toml").read_text())

    def test_an_invalid_version_is_refused(self):
        for version in ["", "1.2", "v1.2.0", "1.02.0", "1.2.0-next"]:
            with self.assertRaisesRegex(VersionError, "invalid version"):
                set_version(self.root, version)


if __name__ == "__main__":
    unittest.main()
