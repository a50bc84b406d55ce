"""Changes a Helm release as its operator would, and checks its cluster."""

import json
import os
import re
import secrets
import subprocess
import urllib.request
from pathlib import Path

from charts import CHART, ROOT
from control_plane import ControlPlane, Object, until
from pods import DIRECT, NAMESPACE, Pods

APPS = "/apis/apps/v1/namespaces/default"


class Release:
    """The Helm release `cache`, with authentication on."""

    def __init__(self, plane: ControlPlane, pods: Pods) -> None:
        self.plane, self.pods, self.key = plane, pods, secrets.token_hex()
        self.program = "helm"
        self.wait = ["--wait"]
        self.items = 0
        # What the last command of Helm wrote to its standard error.
        self.error = ""
        self.environment = os.environ | {"KUBECONFIG": str(plane.kubeconfig), "KUBECACHEDIR": str(plane.folder / "kube-cache")}
        secret = {"metadata": {"name": "access"}, "stringData": {"CACHE_AUTH_ENABLED": "true", "CACHE_API_KEY": self.key}}
        plane.call("POST", f"{NAMESPACE}/secrets", secret)

    def helm(self, action: str, *arguments: str, chart: Path = CHART) -> bool:
        print("==", self.program, action, *arguments, flush=True)
        charts = [str(chart)] if action in ("install", "upgrade") else []
        command = [self.program, action, "cache", *charts, *self.wait, "--timeout=3m", *arguments]
        result = subprocess.run(command, env=self.environment, check=False, capture_output=True, text=True)
        self.error = result.stderr
        print(self.error, end="", flush=True)
        return result.returncode == 0

    def install(self, *values: str, chart: Path = CHART) -> None:
        """Installs a small cluster, and stores items in it."""
        small = "--set-string=settings.RINGHOLD_WORKERS=1,settings.RINGHOLD_RANGES=32"
        values += ("existingSecret=access,router.shutdownDelaySeconds=1",)
        assert self.helm("install", small, *(f"--set={value}" for value in values), chart=chart)
        self.fill(1000)

    def uninstall(self) -> None:
        """Removes the release and its data."""
        assert self.helm("uninstall")
        until("the end of all pods", lambda: not self.plane.call("GET", f"{NAMESPACE}/pods")["items"])
        self.shell("kubectl delete pvc --all")

    def upgrade(self, values: str, *options: str) -> bool:
        return self.helm("upgrade", "--reuse-values", f"--set={values}", *options)

    def shell(self, script: str) -> None:
        """Runs commands in a folder from which the chart has its path in the repository, with the tested binary as `ringhold`."""
        print("==", script, flush=True)
        folder = self.plane.folder / "shell"
        if not folder.exists():
            folder.mkdir()
            (folder / "deploy").symlink_to(ROOT / "deploy")
            (folder / "ringhold").symlink_to(self.pods.binary)
        environment = self.environment | {"PATH": f"{folder}:{self.environment['PATH']}"}
        subprocess.run(["bash", "-euo", "pipefail", "-c", script], env=environment, cwd=folder, check=True, stdout=subprocess.DEVNULL)

    def follow_manual(self, words: str) -> None:
        """Runs the block of commands in docs/operate/kubernetes.md that has these words."""
        blocks = re.findall(r"```sh\n(.*?)```", (ROOT / "docs/operate/kubernetes.md").read_text(), re.DOTALL)
        [block] = [block for block in blocks if words in block]
        self.shell(block)

    def pod_ids(self, component: str) -> set[str]:
        """Returns the ids of the pods that are not stopping. A restart changes them."""
        pods = self.plane.call("GET", f"{NAMESPACE}/pods?labelSelector=app.kubernetes.io/component={component}")["items"]
        return {pod["metadata"]["uid"] for pod in pods if "deletionTimestamp" not in pod["metadata"]}

    def fill(self, items: int) -> None:
        for start in range(0, items, 1000):
            self.api("POST", "/cache/set-batch", [{"key": f"item:{number}", "value": number} for number in range(start, start + 1000)])
        self.items = items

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
        assert stats["complete"] and stats["statistics"]["total_items"] == self.items, stats
        assert not self.pods.crashed, self.pods.crashed
        return self.api("GET", "/cluster")

    def scale(self, nodes: int) -> None:
        """Does what `kubectl scale` does, and waits until exactly that many pods exist and are ready."""
        path = f"{APPS}/statefulsets/cache-node"
        self.plane.call("PATCH", f"{path}/scale", {"spec": {"replicas": nodes}})

        def is_scaled() -> bool:
            status = self.plane.call("GET", path)["status"]
            return bool(status.get("replicas", 0) == status.get("readyReplicas", 0) == nodes)

        until(f"{nodes} ready nodes", is_scaled)

    def hook_log(self) -> str:
        [pod] = self.plane.call("GET", f"{NAMESPACE}/pods?labelSelector=app.kubernetes.io/component=scale-in")["items"]
        return self.pods.log(pod["metadata"]["name"]).read_text()
