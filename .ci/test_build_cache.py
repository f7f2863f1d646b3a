"""An image and a release contain the code that they were built from, whatever an earlier build has left in the cache.

The tests run the real commands on a tiny workspace, without Docker.
"""

import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
INSTRUCTIONS = (ROOT / "Dockerfile").read_text().replace("\\\n", "").splitlines()
[COMPILATION] = [line.removeprefix("RUN ") for line in INSTRUCTIONS if line.startswith("RUN ") and " cargo " in line]
MOUNT = r"--mount=\S+"

WORKSPACE = {
    "Cargo.toml": """
[workspace]
[package]
name = "queuebox"
version = "1.0.0"
edition = "2024"
[features]
aws = []
gcp = []
[dependencies]
store.path = "store"
""",
    "src/main.rs": 'fn main() { print!("queuebox 1.0.0 {}", store::MIGRATION) }',
    "store/Cargo.toml": 'package = { name = "store", edition = "2024" }',
    "store/src/lib.rs": 'pub const MIGRATION: &str = include_str!("migration.sql");',
} | dict.fromkeys(["LICENSE", "THIRD-PARTY-NOTICES", "README.md", "CHANGELOG.md"], "")


class BuildCache(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def shell(self, script):
        environment = os.environ | {"CARGO_TARGET_DIR": "target", "CARGO_NET_OFFLINE": "true", "QUEUEBOX_BIN": ""}
        done = subprocess.run(script, shell=True, cwd=self.root, env=environment, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, f"{script}\n{done.stderr}")
        return done.stdout

    def assert_builds_each_source(self, command):
        """Builds two sources in turn. Their files are older than the first build, as those of an archive are."""
        for migration in ["first", "second"]:
            for name, text in (WORKSPACE | {"store/src/migration.sql": migration}).items():
                path = self.root / name
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text)
                os.utime(path, (1e9, 1e9))
            self.shell(f"cargo generate-lockfile && {command}")
            self.assertEqual(self.shell("out/queuebox"), f"queuebox 1.0.0 {migration}")

    def test_an_image_has_its_own_source(self):
        command = re.sub(MOUNT, "", COMPILATION).replace(" /out/", " out/")
        self.assertNotIn(" /", command, "this test must not touch paths outside of its directory")
        self.assert_builds_each_source(command)

    def test_images_that_are_built_together_take_turns_at_the_cache(self):
        for mount in re.findall(MOUNT, COMPILATION):
            self.assertIn("sharing=locked", mount)

    def test_a_release_has_its_own_source(self):
        (self.root / ".ci").mkdir()
        shutil.copy(ROOT / ".ci/release", self.root / ".ci")
        self.assert_builds_each_source(".ci/release program out && tar -xzf out/*.tar.gz -C out --strip-components=1")


if __name__ == "__main__":
    unittest.main()
