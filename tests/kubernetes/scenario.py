"""Installs, upgrades and scales the Helm chart, and checks after each step that no item is lost. Start it with `run`."""

import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import internal_tls
import platforms
import upgrades
from control_plane import ControlPlane, until
from pods import NAMESPACE, Pods
from release import Release

ITEMS = 30_000


def add_machines(plane: ControlPlane) -> None:
    """Adds six machines in three zones, and volumes that are bound only when a pod uses them."""
    storage_class = {
        "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
        "provisioner": "kubernetes.io/no-provisioner",
        "volumeBindingMode": "WaitForFirstConsumer",
        "allowVolumeExpansion": True,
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
    for number in range(20):
        plane.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": f"volume-{number}"}, "spec": volume})


def scenario(plane: ControlPlane, pods: Pods) -> None:
    release = Release(plane, pods)
    values = "existingSecret=access,backup.enabled=true,node.zoneFromMachine=true,service.trafficDistribution=PreferClose"
    settings = "settings.RINGHOLD_WORKERS=1,settings.RINGHOLD_PERSIST=true"
    memory = "config.namespaces.default.backends.memory.max_memory"
    assert release.helm("install", f"--set={values},router.shutdownDelaySeconds=1,{memory}=600000000", f"--set-string={settings}")
    assert release.api("GET", "/cache/config")["config"]["max_memory"] == 600_000_000
    assert "RINGHOLD_INITIAL_MAX_MEMORY" not in plane.call("GET", f"{NAMESPACE}/configmaps/cache")["data"]
    release.fill(ITEMS)
    zones = release.check(3)["zones"]
    assert [(zone["zone"], zone["is_loss_survived"]) for zone in zones] == [("a", True), ("b", True), ("c", True)], zones

    assert release.upgrade(f"settings.RUST_LOG=debug,router.autoscaling.enabled=true,node.zone=all,{memory}=512MiB")
    newest = release.api("GET", "/config/history")["revisions"][0]
    assert (newest["message"], newest["changes"][0]["after"]) == ("Helm release cache", 512 << 20), newest
    assert {node["zone"] for node in release.check(3)["nodes"]} == {"all"}
    assert release.upgrade("node.replicas=5,settings.RUST_LOG=info,node.zone=")
    release.check(5)
    # The manual's full stop.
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


SCENARIOS = {
    "scaling": scenario,
    "released": upgrades.released,
    "autoscaler": upgrades.autoscaler,
    "storage": upgrades.storage,
    "rollbacks": upgrades.rollbacks,
    "cluster_secret": internal_tls.cluster_secret,
    "trust_bundle": internal_tls.trust_bundle,
    "platforms": platforms.platforms,
}


def main() -> None:
    binary, chosen = sys.argv[1:]
    if chosen not in SCENARIOS:
        sys.exit(f"there is no scenario {chosen}; the scenarios are: {' '.join(SCENARIOS)}")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as name:
        folder = Path(name)
        try:
            plane = ControlPlane(folder)
            add_machines(plane)
            SCENARIOS[chosen](plane, Pods(plane, binary))
        except BaseException:
            for log in sorted(folder.glob("*.log")):
                print(f"-- {log.name}", *log.read_text(errors="replace").splitlines()[-8:], sep="\n")
            raise
    print(f"the scenario {chosen} has passed")


if __name__ == "__main__":
    main()
