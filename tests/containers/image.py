"""Builds deploy/Dockerfile on a tiny workspace, with and without BuildKit. `.ci/run image` makes the base images and runs it."""

import os
import re
import shutil
import subprocess
import tempfile
import tomllib
import unittest
import uuid
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COPIED = [".dockerignore", ".cargo/config.toml", "LICENSE", "deploy/Dockerfile", "deploy/data/README", "deploy/THIRD-PARTY-NOTICES"]
# A build that runs a command in this builder fails, because it has no shell.
NO_BUILDER = "--build-arg=BUILDER=scratch"
MANIFEST = """
package = { name = "ringhold", version = "1.0.0", edition = "2024" }
dependencies = { inner = { path = "node/inner" } }
test = [{ name = "suite", path = "tests/suite/main.rs" }]
profile.dist = { inherits = "release" }
[workspace]
"""
MAIN = """fn main() {
    print!("{} {} {}", inner::number(), env!("BUILT_AS"), option_env!("RINGHOLD_VERSION").unwrap_or("unversioned"));
}"""
BUILD_SCRIPT = """fn main() {
    println!("cargo::rustc-env=BUILT_AS={}", std::env::var("OUT_DIR").unwrap().split('/').nth(2).unwrap());
}"""
LIBRARY = "pub fn number() -> String { itoa::Buffer::new().format(%d).to_owned() }"


class Classic(unittest.TestCase):
    buildkit = "0"
    client = "docker"

    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.image = f"ringhold-test:{uuid.uuid4().hex}"
        self.addCleanup(subprocess.run, ["docker", "rmi", "--no-prune", self.image], capture_output=True)
        for file in COPIED:
            self.write(file, (ROOT / file).read_text())

    def write(self, name: str, text: str) -> None:
        """Writes a file that is older than any compiled stub."""
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        earlier = path.stat().st_mtime - 365 * 86400
        os.utime(path, (earlier, earlier))

    def write_workspace(self) -> None:
        itoa = next(one for one in tomllib.loads((ROOT / "Cargo.lock").read_text())["package"] if one["name"] == "itoa")
        inner = f'package = {{ name = "inner", edition = "2024" }}\ndependencies.itoa = "={itoa["version"]}"'
        # The comment keeps the layers of earlier runs from being used.
        self.write("Cargo.toml", f"# {self.image}{MANIFEST}")
        self.write("build.rs", BUILD_SCRIPT)
        self.write("src/main.rs", MAIN)
        self.write("tests/suite/main.rs", "")
        self.write("node/inner/Cargo.toml", inner)
        self.write("node/inner/src/lib.rs", LIBRARY % 1)
        subprocess.run(["cargo", "generate-lockfile", "--quiet"], cwd=self.folder, check=True)

    def build(self, *options: str, succeeds: bool = True) -> str:
        bases = ["--build-arg=BASE=ringhold-base:local", "--build-arg=BUILDER=ringhold-builder:local"]
        command = [self.client, "build", "--force-rm", "--network=none", "-f", "deploy/Dockerfile", "-t", self.image, *bases, *options, "."]
        environment = os.environ | {"DOCKER_BUILDKIT": self.buildkit}
        done = subprocess.run(command, cwd=self.folder, env=environment, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode == 0, succeeds, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def output(self, *arguments: str) -> str:
        return subprocess.check_output(["docker", "run", "--rm", "--network=none", self.image, *arguments], text=True)

    def test_only_the_workspace_is_compiled_again_after_an_edit(self) -> None:
        self.write_workspace()
        self.assertEqual(compiled(self.build()).count("itoa"), 1)
        self.assertEqual(self.output(), "1 dist unversioned")
        self.write("node/inner/src/lib.rs", LIBRARY % 2)
        self.write("src/added.rs", "")
        self.write("target/release/ringhold", "a binary of the host")
        self.assertEqual(compiled(self.build("--build-arg=RINGHOLD_VERSION=7")), ["inner", "ringhold"])
        self.assertEqual(self.output(), "2 dist 7")

    def test_a_binary_of_the_host_needs_no_builder(self) -> None:
        (self.folder / "target/release").mkdir(parents=True)
        shutil.copy("/bin/echo", self.folder / "target/release/ringhold")
        self.build("--target=host", NO_BUILDER)
        self.assertEqual(self.output("hello"), "hello\n")
        (self.folder / ".dockerignore").unlink()
        self.build("--target=host", "--build-arg=BINARY=other", NO_BUILDER, succeeds=False)
        shutil.copy("/bin/cat", self.folder / "other")
        self.write("ca-certificates.crt", "authorities")
        self.build("--target=packaged", "--build-arg=BINARY=other", NO_BUILDER)
        self.assertEqual(self.output("/etc/ssl/certs/ca-certificates.crt"), "authorities")


class BuildKit(Classic):
    buildkit = "1"

    def setUp(self) -> None:
        super().setUp()
        # From version 23 on, a client needs the buildx plugin for BuildKit. The one of Debian 12 has it built in.
        if subprocess.run(["docker", "buildx", "version"], capture_output=True, check=False).returncode:
            self.client = "/usr/bin/docker"

    def test_the_profile_can_be_chosen(self) -> None:
        self.write_workspace()
        for profile, folder in (("release", "release"), ("dev", "debug")):
            self.assertEqual(compiled(self.build(f"--build-arg=PROFILE={profile}")).count("itoa"), 1)
            self.assertEqual(self.output(), f"1 {folder} unversioned")

    def test_a_missing_binary_fails_the_build(self) -> None:
        self.assertRegex(self.build("--target=host", succeeds=False), "target/release.*(not found|no such file)")

    def test_dockerignore_admits_every_crate_of_the_real_workspace(self) -> None:
        self.folder = ROOT
        self.build("--target=skeleton")
        self.assertIn("ringhold-model", self.output("sh", "-c", "cd /skeleton/src && cargo tree --locked --edges normal,build"))


def compiled(log: str) -> list[str]:
    return sorted(re.findall(r"Compiling (\S+) v", re.sub(r"\x1b\[\d+m", "", log)))


if __name__ == "__main__":
    unittest.main()
