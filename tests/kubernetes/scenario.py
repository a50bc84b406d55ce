"""Installs, upgrades and scales the Helm chart, and checks after each step that no item is lost. Start it with `run`."""

import json
import secrets
import subprocess
import sys
import tempfile
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from control_plane import ControlPlane, Object, until
from pods import DIRECT, NAMESPACE, Pods

CHART = Path(__file__).resolve().parents[2] / "deploy/helm/ringhold"
ITEMS = 30_000


def add_machines(plane: ControlPlane) -> None:
    """Adds six machines in three zones, and volumes that are bound only when a pod uses them."""
    storage_class = {
        "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
        "provisioner": "kubernetes.io/no-provisioner",
        "volumeBindingMode": "WaitForFirstConsumer",
    }
    plane.call("POST", "/apis/storage.k8s.io/v1/storageclasses", storage_class)
    for number, zone in enumerate("abcabc"):
        name = f"machine-{number}"
        metadata = {"name": name, "labels": {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone}}
        plane.call("POST", "/api/v1/nodes", {"metadata": metadata, "status": {"capacity": {"cpu": "8", "memory": "32Gi", "pods": "50"}}})
    volume = {
        "storageClassName": "local",
        "capacity": {"storage": "10Gi"},
        "accessModes": ["ReadWriteOnce"],
        "hostPath": {"path": "/unused"},
    }
    for number in range(8):
        plane.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": f"volume-{number}"}, "spec": volume})


class Release:
    """The Helm release `cache`, with authentication on."""

    def __init__(self, plane: ControlPlane, pods: Pods) -> None:
        self.plane, self.pods, self.key = plane, pods, secrets.token_hex()
        secret = {"metadata": {"name": "access"}, "stringData": {"CACHE_AUTH_ENABLED": "true", "CACHE_API_KEY": self.key}}
        plane.call("POST", f"{NAMESPACE}/secrets", secret)

    def helm(self, *arguments: str) -> bool:
        print("== helm", *arguments, flush=True)
        command = ["helm", arguments[0], "cache", str(CHART), f"--kubeconfig={self.plane.kubeconfig}", "--wait", "--timeout=3m"]
        return subprocess.run([*command, *arguments[1:]], check=False, stdout=subprocess.DEVNULL).returncode == 0

    def upgrade(self, values: str) -> bool:
        return self.helm("upgrade", "--reuse-values", f"--set={values}")

    def api(self, method: str, path: str, body: object = None) -> Object:
        until("a ready router", lambda: self.pods.routers)
        headers = {"X-API-Key": self.key, "Content-Type": "application/json"}
        data = None if body is None else json.dumps(body).encode()
        with DIRECT.open(urllib.request.Request(f"http://{self.pods.routers[0]}:8000/api{path}", data, headers, method=method)) as response:
            parsed: Object = json.load(response)
            return parsed

    def check(self, nodes: int) -> Object:
        """Waits until the cluster has settled on this many nodes, and checks that it has all items."""

        def is_settled() -> bool:
            cluster = self.api("GET", "/cluster")
            pods = self.plane.call("GET", f"{NAMESPACE}/pods?labelSelector=app.kubernetes.io/component=node")["items"]
            serving = [node["id"] for node in cluster["nodes"] if node["has_lease"] and node["ranges"]]
            has_nodes = len(cluster["nodes"]) == len(serving) == len(pods) == nodes and set(cluster["voters"]) <= set(serving)
            return bool(has_nodes and cluster["plan"]["is_current"] and cluster["plan"]["is_reached"])

        until(f"a settled cluster of {nodes} nodes", is_settled)
        stats = self.api("GET", "/cache/stats")
        assert stats["complete"] and stats["statistics"]["total_items"] == ITEMS, stats
        assert not self.pods.crashed, self.pods.crashed
        return self.api("GET", "/cluster")

    def scale(self, nodes: int) -> None:
        """Does what `kubectl scale` does, and waits until exactly that many pods exist and are ready."""
        path = f"/apis/apps/v1/{NAMESPACE.removeprefix('/api/v1/')}/statefulsets/cache-node"
        self.plane.call("PATCH", f"{path}/scale", {"spec": {"replicas": nodes}})

        def is_scaled() -> bool:
            status = self.plane.call("GET", path)["status"]
            return bool(status.get("replicas", 0) == status.get("readyReplicas", 0) == nodes)

        until(f"{nodes} ready nodes", is_scaled)

    def hook_log(self) -> str:
        [pod] = self.plane.call("GET", f"{NAMESPACE}/pods?labelSelector=app.kubernetes.io/component=scale-in")["items"]
        return self.pods.log(pod["metadata"]["name"]).read_text()


def scenario(plane: ControlPlane, pods: Pods) -> None:
    release = Release(plane, pods)
    values = "existingSecret=access,backup.enabled=true,node.zoneFromMachine=true,service.trafficDistribution=PreferClose"
    settings = "settings.RINGHOLD_WORKERS=1,settings.RINGHOLD_PERSIST=true"
    memory = "config.namespaces.default.backends.memory.max_memory"
    assert release.helm("install", f"--set={values},router.shutdownDelaySeconds=1,{memory}=600000000", f"--set-string={settings}")
    assert release.api("GET", "/cache/config")["config"]["max_memory"] == 600_000_000
    assert "CACHE_MAX_MEMORY" not in plane.call("GET", f"{NAMESPACE}/configmaps/cache")["data"]
    for start in range(0, ITEMS, 1000):
        release.api("POST", "/cache/set-batch", [{"key": f"item:{number}", "value": number} for number in range(start, start + 1000)])
    zones = release.check(3)["zones"]
    assert [(zone["zone"], zone["is_loss_survived"]) for zone in zones] == [("a", True), ("b", True), ("c", True)], zones

    assert release.upgrade(f"settings.RUST_LOG=debug,router.autoscaling.enabled=true,node.zone=all,{memory}=512MiB")
    newest = release.api("GET", "/config/history")["revisions"][0]
    assert (newest["message"], newest["changes"][0]["after"]) == ("Helm release cache", 512 << 20), newest
    assert {node["zone"] for node in release.check(3)["nodes"]} == {"all"}
    assert release.upgrade("node.replicas=5,settings.RUST_LOG=info,node.zone=")
    release.check(5)
    # The runbook's full stop.
    release.scale(0)
    release.scale(5)
    release.check(5)

    pods.down.add("cache-node-1")
    until("the failure to be noticed", lambda: not all(node["is_alive"] for node in release.api("GET", "/cluster")["nodes"]))
    assert not release.upgrade("node.replicas=3") and "does not serve" in release.hook_log()
    pods.down.clear()
    release.check(5)
    release.api("PATCH", "/cache/config", {"max_items": ITEMS // 2})
    assert not release.upgrade("node.replicas=3") and "% of max_items" in release.hook_log()
    release.api("PATCH", "/cache/config", {"max_items": 0})
    assert release.upgrade("node.replicas=3")
    assert len(release.check(3)["gone"]) == 2

    # The two pods return to their old volumes.
    assert release.upgrade("node.replicas=5")
    release.check(5)
    pods.down.add("cache-node-4")
    until("the failure to be noticed", lambda: not all(node["is_alive"] for node in release.api("GET", "/cluster")["nodes"]))
    assert release.upgrade("node.replicas=4,node.scaleIn.force=true")
    release.check(4)

    # A node dies while it is being drained of its only replicas, which must fail the upgrade.
    release.api("PATCH", "/cluster/settings", {"replication_factor": 1, "reset_after_s": 5})
    release.check(4)
    release.api("PATCH", "/cluster/settings", {"fill_bytes_per_s": 10_000})
    with ThreadPoolExecutor() as pool:
        upgraded = pool.submit(release.upgrade, "node.replicas=3,node.scaleIn.force=false")
        until("the drain", lambda: any(node["membership"] == "leaving" for node in release.api("GET", "/cluster")["nodes"]))
        pods.down.add("cache-node-3")
        assert not upgraded.result() and "lost their items" in release.hook_log()


def main() -> None:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as name:
        folder = Path(name)
        try:
            plane = ControlPlane(folder)
            add_machines(plane)
            scenario(plane, Pods(plane, sys.argv[1]))
        except BaseException:
            for log in sorted(folder.glob("*.log")):
                print(f"-- {log.name}", *log.read_text(errors="replace").splitlines()[-8:], sep="\n")
            raise
    print("the chart installs, upgrades and scales as documented")


if __name__ == "__main__":
    main()
