"""Checks what Compose makes of the deployment's files, and of those that `deploy/cluster secure` writes. It needs no container engine.

Usage: COMPOSE=docker-compose RINGHOLD_BIN=target/debug/ringhold python3 tests/containers/settings.py
"""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped]

ROOT = Path(__file__).resolve().parents[2]
FILE = "docker-compose.cluster.yml"
KEY = "0123456789abcdef01"
# A stand-in for an engine without containers. The real Compose reads the files, and the real binary issues the certificates.
DOCKER = r"""#!/usr/bin/env bash
case "$1 $2" in
  "compose config") exec "$COMPOSE" "${@:2}" ;;
  run*) while [ "$1" != certs ]; do shift; done; exec "$RINGHOLD_BIN" "${@/#\/secrets/secrets}" ;;
esac
"""


class Project(unittest.TestCase):
    def prepare(self, settings: str = "", override: str = "", **shell: str) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(ROOT / "deploy", self.folder / "deploy")
        shutil.copy(ROOT / FILE, self.folder)
        if override:
            (self.folder / "own.yml").write_text(f"services: {override}")
            settings += f"\nCOMPOSE_FILE={FILE}:own.yml"
        (self.folder / ".env").write_text(settings + "\n")
        (self.folder / "docker").write_text(DOCKER)
        (self.folder / "docker").chmod(0o755)
        self.shell = shell | {
            "PATH": f"{self.folder}:{os.environ['PATH']}",
            "HOME": str(self.folder),
            "LANG": "C.UTF-8",
            "COMPOSE": os.environ["COMPOSE"],
            "RINGHOLD_BIN": os.path.abspath(os.environ["RINGHOLD_BIN"]),
        }

    def call(self, *command: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(command, cwd=self.folder, env=self.shell, capture_output=True, text=True, check=False)

    def read(self, file: str) -> str:
        return (self.folder / file).read_text()

    def services(self, *overlays: str) -> Any:
        files = [] if "COMPOSE_FILE=" in self.read(".env") else [f"--file={file}" for file in (FILE, *overlays)]
        done = self.call(self.shell["COMPOSE"], *files, "--profile=watch", "--profile=backup", "--profile=config", "config")
        self.assertEqual(done.returncode, 0, done.stderr)
        return yaml.load(done.stdout.replace("$$", "$"), yaml.CSafeLoader)["services"]


class Files(Project):
    def test_the_logs_of_every_service_are_bounded(self) -> None:
        self.prepare("RINGHOLD_REDIS_PORT=6379\nSSL_CERT_FILE=./ca.pem")
        for overlays in ([], list(ROOT.glob("deploy/docker-compose.*.yml"))):
            services = self.services(*map(str, overlays))
            self.assertIn("grafana", services)
            self.assertEqual([name for name, one in services.items() if "max-size" not in one.get("logging", {}).get("options", {})], [])

    def published(self, settings: str) -> list[str]:
        """Returns the host addresses of the API and of the Redis port. A port without one gets that of the balancer's networks."""
        self.prepare(f"RINGHOLD_REDIS_PORT=6379\n{settings}")
        balancer, addresses = self.services()["balancer"], {}
        default = "127.0.0.1" if "loopback" in balancer["networks"] else "0.0.0.0"
        for port in balancer["ports"]:
            if isinstance(port, str):
                address, _, target = port.removesuffix("/tcp").split(":")
                port = {"host_ip": address, "target": int(target)}
            addresses[port["target"]] = port.get("host_ip", default)
        return [addresses[8000], addresses[6379]]

    def test_without_authentication_the_ports_are_on_loopback_unless_they_name_an_address(self) -> None:
        for settings in ("", "CACHE_AUTH_ENABLED=false", "CACHE_AUTH_ENABLED=0", "cache_auth_enabled=true", "RINGHOLD_PORT=9000"):
            self.assertEqual(self.published(settings), ["127.0.0.1", "127.0.0.1"], settings)
        self.assertEqual(self.published("RINGHOLD_PORT=0.0.0.0:9000\nRINGHOLD_REDIS_BIND=192.0.2.1"), ["0.0.0.0", "192.0.2.1"])

    def test_with_authentication_the_ports_are_on_all_addresses(self) -> None:
        for settings in ("CACHE_AUTH_ENABLED=true", "CACHE_AUTH_ENABLED=Yes\nRINGHOLD_PORT=9000"):
            self.assertEqual(self.published(settings), ["0.0.0.0", "0.0.0.0"], settings)

    def test_an_override_file_can_choose_another_logging_driver(self) -> None:
        self.prepare(override="{router-1: {logging: {driver: journald}}}")
        self.assertEqual(self.services()["router-1"]["logging"], {"driver": "journald"})

    def test_a_copy_of_the_settings_template_changes_nothing(self) -> None:
        self.prepare()
        before = self.services()
        shutil.copy(ROOT / "deploy/ringhold.env", self.folder / ".env")
        self.assertTrue(self.services() == before)
        # Nor does it override the image's addresses and data folder in `docker run --env-file`.
        self.assertNotRegex(self.read(".env"), r"(?m)^\w")

    def test_the_manual_keeps_a_fourth_node_of_an_override_file_running(self) -> None:
        line = "RINGHOLD_NODE_4=1"
        self.assertIn(line, (ROOT / "docs/operate/upgrade.md").read_text())
        self.prepare(line, "{node-4: {image: own, command: [node]}}")
        node = self.services()["node-4"]
        self.assertEqual((node["image"], int(node["scale"])), ("own", 1))

    def test_the_proxy_and_the_cas_of_the_shell_stay_outside_by_default(self) -> None:
        self.prepare(HTTPS_PROXY="http://localhost:3128", SSL_CERT_FILE="/host/ca.pem")
        self.assertNotRegex(str(self.services()), "HTTPS_PROXY|SSL_CERT_FILE")

    def test_an_overlay_passes_on_only_the_proxy_variables_that_are_set(self) -> None:
        self.prepare("HTTPS_PROXY=http://proxy.example:3128", no_proxy="idp.example")
        services = self.services("deploy/docker-compose.proxy.yml")
        for router in ("router-1", "router-2"):
            given = {name: value for name, value in services[router]["environment"].items() if value is not None}
            passed = {name: value for name, value in given.items() if name.upper().endswith("_PROXY")}
            self.assertEqual(passed, {"HTTPS_PROXY": "http://proxy.example:3128", "no_proxy": "idp.example"})

    def test_an_overlay_mounts_the_cas_in_every_node_and_router(self) -> None:
        self.prepare("SSL_CERT_FILE=/host/ca.pem")
        for name, service in self.services("deploy/docker-compose.ca.yml").items():
            if name.startswith(("node", "router")):
                self.assertRegex(str(service["volumes"]), f"/host/ca.pem.*{service['environment']['SSL_CERT_FILE']}")


class Secure(Project):
    def secure(self) -> str:
        """Runs `secure`, checks the project that it leaves, and returns what it printed."""
        former_key = self.services()["router-1"]["environment"]["CACHE_API_KEY"]
        done = self.call("deploy/cluster", "secure")
        self.assertEqual(done.returncode, 0, done.stderr)
        services = self.services()
        router, printed = services["router-1"]["environment"], done.stdout + done.stderr
        key = router["CACHE_API_KEY"]
        self.assertEqual((router["CACHE_AUTH_ENABLED"], key), ("true", former_key or key))
        for file in ("prometheus-api-key", "bootstrap-api-key"):
            self.assertEqual(self.read(f"secrets/{file}"), key + "\n")
        self.assertEqual((self.folder / "secrets/bootstrap-api-key").stat().st_mode & 0o777, 0o600)
        internal = router["RINGHOLD_CLUSTER_SECRET"] or router["RINGHOLD_INTERNAL_KEY_FILE"]
        for secret in (key, internal, services["grafana"]["environment"]["GF_SECURITY_ADMIN_PASSWORD"]):
            self.assertTrue(secret and secret not in printed)
        self.assertEqual(list(self.folder.glob(".env.*")), [])
        return printed

    def assert_refused(self, reason: str) -> None:
        before = self.read(".env")
        done = self.call("deploy/cluster", "secure")
        self.assertEqual((done.returncode, self.read(".env")), (1, before))
        self.assertIn(reason, done.stderr)

    def test_the_env_file_is_read_as_compose_reads_it(self) -> None:
        for settings in (
            f"SHOP_KEY={KEY}\nCACHE_API_KEY=${{SHOP_KEY}}",
            f"CACHE_API_KEY: {KEY}",
            f"export\tCACHE_API_KEY={KEY} # ours\r\nCACHE_AUTH_ENABLED=false\r",
            "CACHE_API_KEY='" + 12 * 'a "long" $ #é\\z ' + "'",
            'CACHE_API_KEY="' + 12 * "it's:  a\\tkey " + '"',
            f"OVERLAY=deploy/docker-compose.tls.yml\nCOMPOSE_FILE={FILE}:${{OVERLAY}}",
        ):
            with self.subTest(settings):
                self.prepare(settings)
                self.secure()

    def test_a_malformed_line_is_neither_trusted_nor_printed(self) -> None:
        for settings in (";CACHE_AUTH_ENABLED=true", f"CACHE_JWT_SECRET='{KEY}"):
            self.prepare(settings)
            done = self.call("deploy/cluster", "secure")
            self.assertNotIn(KEY, done.stdout + done.stderr)
            # Compose 1.29 skips these lines, and later versions refuse the file.
            if done.returncode == 0:
                self.assertEqual(self.services()["router-1"]["environment"]["CACHE_AUTH_ENABLED"], "true")
            else:
                self.assertIn("Compose cannot read .env", done.stderr)

    def test_a_secret_from_an_unset_variable_is_refused(self) -> None:
        self.prepare("RINGHOLD_CLUSTER_SECRET=${SHOP_SECRET:-}")
        self.assert_refused("RINGHOLD_CLUSTER_SECRET")

    def test_a_placeholder_is_replaced(self) -> None:
        self.prepare("CACHE_AUTH_ENABLED=false\nCACHE_API_KEY=your_cache_api_key")
        self.assertEqual(self.call("deploy/cluster", "secure").returncode, 0)
        self.assertRegex(self.services()["router-1"]["environment"]["CACHE_API_KEY"], "^[0-9a-f]{64}$")

    def test_a_setting_in_lower_case_is_refused_unless_it_is_overridden(self) -> None:
        self.prepare("cache_encryption_enabled=true")
        self.assert_refused("CACHE_ENCRYPTION_ENABLED")
        self.prepare("cache_max_items=1\nCACHE_MAX_ITEMS=2\ncache_dir=/tmp\nport=5432")
        self.secure()

    def test_a_line_inside_another_value_does_not_count(self) -> None:
        self.prepare('NOTE="one\nCACHE_AUTH_ENABLED=true\nthree"')
        self.assert_refused("CACHE_AUTH_ENABLED")

    def test_an_override_file_that_leaves_a_service_open_is_refused(self) -> None:
        for service, name, value in (
            ("router-2", "CACHE_AUTH_ENABLED", "false"),
            ("node-3", "RINGHOLD_CLUSTER_SECRET", ""),
            ("node-2", "RINGHOLD_INTERNAL_ALLOW_PLAIN", "Yes"),
            ("balancer", "HAPROXY_CERTS", ""),
        ):
            with self.subTest(name):
                self.prepare(override=f"{{{service}: {{environment: {{{name}: '{value}'}}}}}}")
                self.assert_refused(f"{name} of {service}")

    def test_the_key_files_follow_the_key_that_the_routers_get(self) -> None:
        self.prepare(override=f"{{router-1: &key {{environment: {{CACHE_API_KEY: {KEY}}}}}, router-2: *key}}")
        self.secure()
        (self.folder / "own.yml").write_text(self.read("own.yml").replace(KEY, "another-key-of-some-length"))
        self.secure()

    def test_the_printed_calls_use_the_published_address(self) -> None:
        self.prepare("RINGHOLD_PORT=127.0.0.9:9000")
        printed = self.secure()
        self.assertRegex(printed, r"(?s)up -d.*curl .*\$\(cat secrets/bootstrap-api-key\).* https://127.0.0.9:9000/.*ringhold --url")
        self.assertIn("127.0.0.9", self.read("secrets/hosts"))

    def test_a_proxy_that_reaches_no_container_causes_a_warning(self) -> None:
        self.prepare("HTTPS_PROXY=http://proxy.example:3128")
        self.assertIn("deploy/docker-compose.proxy.yml", self.secure())

    def test_adding_a_node_reads_the_env_file_as_compose_does(self) -> None:
        self.prepare("ON=1\nRINGHOLD_NODE_4=${ON}")
        self.assertIn("node-5 starts", self.call("deploy/cluster", "add-node").stdout)


if __name__ == "__main__":
    unittest.main()
