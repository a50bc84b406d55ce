"""Runs deploy/publish with the real `gh` and `docker`, against a mock of GitHub and a registry on loopback. `.ci/release` runs it."""

import contextlib
import json
import os
import re
import shutil
import socketserver
import subprocess
import tempfile
import threading
import tomllib
import unittest
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

ROOT = Path(__file__).resolve().parents[2]
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
TAG = f"v{VERSION}"
API = "http://api.github.localhost/repos/acme/ringhold/releases"


class GitHub(socketserver.ThreadingUnixStreamServer):
    """A repository with at most one release, whose assets are the files in a folder."""

    assets: Path
    release: dict[str, Any]
    refused_asset = ""


class Handler(BaseHTTPRequestHandler):
    server: GitHub

    def result(self, body: bytes) -> Any:
        github, url = self.server, urlsplit(self.path)
        if url.path == "/graphql":
            draft = {"databaseId": 1, "isDraft": github.release["draft"]} if github.release else None
            return {"data": {"repository": {"ref": {"id": "1"}} if b"ref(" in body else {"release": draft}}}
        if self.command == "DELETE":
            (github.assets / Path(url.path).name).unlink()
        elif url.path.endswith("/assets"):
            name = parse_qs(url.query)["name"][0]
            if name == github.refused_asset or (github.assets / name).exists():
                return None
            (github.assets / name).write_bytes(body)
            return {}
        elif body:
            github.release |= json.loads(body)
        if not github.release or ("/tags/" in url.path and github.release["draft"]):
            return None
        assets = [{"name": file.name, "url": f"{API}/assets/{file.name}"} for file in github.assets.iterdir()]
        return github.release | {"id": 1, "url": f"{API}/1", "upload_url": f"{API}/1/assets", "assets": assets}

    def do_GET(self) -> None:
        result = self.result(self.rfile.read(int(self.headers.get("Content-Length", 0))))
        self.send_response_only(404 if result is None else 200)
        self.send_header("Content-Type", "application/json")
        # gh looks for a release in two ways at once, and cancels the slower request.
        with contextlib.suppress(ConnectionError):
            self.end_headers()
            self.wfile.write(json.dumps(result or {}).encode())

    do_POST = do_PATCH = do_DELETE = do_GET


class Publish(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.clone = self.folder / "clone"
        shutil.copytree(ROOT / "deploy", self.clone / "deploy")
        for file in ("Cargo.toml", "LICENSE", "CHANGELOG.md", ".gitignore"):
            shutil.copy(ROOT / file, self.clone)
        self.git("init", "add .", "commit -m Release", f"tag {TAG}")
        # A program that only prints its version is quick to package. .ci/packages tests the packages of the real one.
        program = f'#include <stdio.h>\nint main() {{ puts("ringhold {VERSION}+3f2a1bc4d"); }}'
        subprocess.run(["cc", "-xc", "-"], input=program, text=True, cwd=self.folder, check=True)
        self.github = self.enterContext(GitHub(str(self.folder / "github"), Handler))
        self.github.assets, self.github.release = self.folder / "assets", {}
        self.github.assets.mkdir()
        threading.Thread(target=self.github.serve_forever).start()
        self.addCleanup(self.github.shutdown)
        (self.folder / "config.yml").write_text(f"http_unix_socket: {self.folder}/github")
        self.registry = self.start_registry()

    def start_registry(self) -> str:
        (self.folder / "registry.yml").write_text("{version: 0.1, storage: inmemory, http: {addr: '127.0.0.1:0'}}")
        command = ["docker-registry", "serve", str(self.folder / "registry.yml")]
        registry = self.enterContext(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True))
        assert registry.stderr
        address = next(found[1] for line in registry.stderr if (found := re.search(r"listening on ([\d.:]+)", line)))
        # A full pipe would block the registry.
        reader = threading.Thread(target=registry.stderr.read)
        reader.start()
        self.addCleanup(reader.join)
        self.addCleanup(registry.kill)
        return address

    def git(self, *commands: str) -> None:
        for command in commands:
            author = ["-c", "user.name=Test", "-c", "user.email=test@example.com"]
            subprocess.run(["git", *author, *command.split()], cwd=self.clone, capture_output=True, check=True)

    def publish(self, tag: str = TAG, error: str = "") -> None:
        command = [str(self.clone / "deploy/publish"), tag, f"{self.registry}/Acme/Ringhold", "--binary", str(self.folder / "a.out")]
        gh = {"GH_CONFIG_DIR": str(self.folder), "GH_HOST": "github.localhost", "GH_REPO": "acme/ringhold", "GH_TOKEN": "mock"}
        done = subprocess.run(command, env=os.environ | gh | {"BASE": "ringhold-base:local"}, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 1 if error else 0, done.stderr)
        self.assertIn(error, done.stderr)

    def test_a_release_becomes_public_when_it_is_complete_and_is_never_replaced(self) -> None:
        image = f"{self.registry}/acme/ringhold:{VERSION}"
        self.addCleanup(subprocess.run, ["docker", "rmi", image], capture_output=True)
        self.github.refused_asset = "SHA256SUMS"
        self.publish(error="HTTP 404")
        self.assertTrue(self.github.release["draft"])
        self.github.refused_asset = ""
        self.publish()
        self.assertFalse(self.github.release["draft"])
        self.assertIn(image, self.github.release["body"])
        checked = subprocess.check_output(["sha256sum", "--check", "SHA256SUMS"], cwd=self.github.assets, text=True)
        self.assertEqual(sorted(re.findall(r"\.(\w+): ", checked)), ["deb", "gz", "whl"])
        subprocess.check_output(["docker", "rmi", image])
        subprocess.check_output(["docker", "pull", image])
        self.assertIn(VERSION, subprocess.check_output(["docker", "run", "--rm", "--network=none", image, "--version"], text=True))
        self.publish(error="already published")

    def test_only_the_tagged_commit_of_this_version_is_published(self) -> None:
        self.publish("v0.0.1", f"the tag must be {TAG}")
        (self.clone / "LICENSE").write_text("edited")
        self.publish(error="not committed")
        self.git("commit -am Later")
        self.publish(error="not checked out")
        self.assertEqual(self.github.release, {})


if __name__ == "__main__":
    unittest.main()
