"""A stand-in for the kubelet and the DNS server, which runs each scheduled pod as a process with a loopback address of its own."""

import base64
import itertools
import re
import subprocess
import threading
import time
import urllib.error
import urllib.request
from dataclasses import dataclass
from pathlib import Path

from control_plane import ControlPlane, Object

NAMESPACE = "/api/v1/namespaces/default"
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


@dataclass
class Pod:
    """A pod whose container has been started."""

    address: str
    process: subprocess.Popen[bytes]
    is_stopping: bool = False
    status: tuple[str, bool] | None = None


class Pods:
    """Runs the pods of the Kubernetes namespace `default`, on a thread of its own."""

    def __init__(self, plane: ControlPlane, binary: str) -> None:
        self.plane, self.binary, self.hosts = plane, binary, plane.folder / "hosts"
        self.addresses = (f"127.1.0.{number}" for number in itertools.count(1))
        self.by_name: dict[str, str] = {}
        self.running: dict[str, Pod] = {}
        # The addresses of the ready routers, to which the Service would send requests.
        self.routers: list[str] = []
        # The names of the pods whose machine counts as failed.
        self.down: set[str] = set()
        # The names of the pods whose process has ended without being told to.
        self.crashed: list[str] = []
        self.hosts.write_text("127.0.0.1 localhost\n")
        subprocess.run(["mount", "--bind", self.hosts, "/etc/hosts"], check=True)
        threading.Thread(target=self.run, daemon=True).start()

    def run(self) -> None:
        while True:
            pods = [pod for pod in self.plane.call("GET", f"{NAMESPACE}/pods")["items"] if "nodeName" in pod["spec"]]
            for pod in pods:
                try:
                    self.reconcile(pod)
                except urllib.error.HTTPError as error:
                    # The pod or its configuration has changed since it was listed, so the next round tries again.
                    if error.code not in (404, 409):
                        raise
            routers = [self.running.get(pod["metadata"]["uid"]) for pod in pods if pod["spec"]["containers"][0]["name"] == "router"]
            self.routers = [pod.address for pod in routers if pod and pod.status == ("Running", True) and not pod.is_stopping]
            time.sleep(0.3)

    def log(self, name: str) -> Path:
        return self.plane.folder / f"pod-{name}.log"

    def reconcile(self, pod: Object) -> None:
        name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
        if uid not in self.running:
            self.running[uid] = self.start(pod)
        running = self.running[uid]
        if name in self.down:
            running.process.kill()
        code = running.process.poll()
        if "deletionTimestamp" in pod["metadata"] and pod["spec"]["restartPolicy"] == "Always" and code is None:
            if not running.is_stopping:
                running.process.terminate()
            running.is_stopping = True
        elif "deletionTimestamp" in pod["metadata"]:
            running.process.kill()
            self.plane.call("DELETE", f"{NAMESPACE}/pods/{name}", {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}})
        elif code is not None and pod["spec"]["restartPolicy"] == "Never":
            self.report(pod, "Failed" if code else "Succeeded", False)
        elif code is not None and name not in self.down:
            self.crashed += [name] if code >= 0 else []
            del self.running[uid]
        else:
            self.report(pod, "Running", self.is_ready(pod))

    def report(self, pod: Object, phase: str, is_ready: bool) -> None:
        running = self.running[pod["metadata"]["uid"]]
        if running.status != (phase, is_ready):
            since = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            status = {"phase": phase, "conditions": [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": since}]}
            self.plane.call("PATCH", f"{NAMESPACE}/pods/{pod['metadata']['name']}/status", {"status": status})
            running.status = (phase, is_ready)

    def is_ready(self, pod: Object) -> bool:
        [container] = pod["spec"]["containers"]
        if "readinessProbe" not in container:
            return True
        probe = container["readinessProbe"]["httpGet"]
        [port] = [port["containerPort"] for port in container["ports"] if port["name"] == probe["port"]]
        try:
            with DIRECT.open(f"http://{self.running[pod['metadata']['uid']].address}:{port}{probe['path']}", timeout=2):
                return True
        except OSError:
            return False

    def start(self, pod: Object) -> Pod:
        name, spec = pod["metadata"]["name"], pod["spec"]
        [container] = spec["containers"]
        if name not in self.by_name:
            self.by_name[name] = next(self.addresses)
            if "subdomain" in spec:
                with open(self.hosts, "a") as hosts:
                    hosts.write(f"{self.by_name[name]} {name}.{spec['subdomain']}.default.svc.cluster.local\n")
        address = self.by_name[name]
        # The image sets these variables, but listens on all addresses.
        environment = {"HOST": address, "RINGHOLD_LISTEN": f"{address}:7400", "RINGHOLD_HEALTH_LISTEN": f"{address}:7480"}
        environment |= self.environment(pod)
        environment.setdefault("RINGHOLD_DATA", "/var/lib/ringhold")
        arguments = container["args"]
        # The process sees this machine's file system, so each path below a mount is rewritten to the volume's folder.
        for mount in container.get("volumeMounts", []):
            [volume] = [volume for volume in spec["volumes"] if volume["name"] == mount["name"]]
            path, folder = re.compile(f"^{re.escape(mount['mountPath'])}(?=/|$)"), str(self.provide(pod, volume))
            arguments = [path.sub(folder, argument) for argument in arguments]
            environment = {variable: path.sub(folder, value) for variable, value in environment.items()}
        if "RINGHOLD_URL" in environment and self.routers:
            service, _, port = environment["RINGHOLD_URL"].removeprefix("http://").partition(":")
            assert self.plane.call("GET", f"{NAMESPACE}/services/{service}")["spec"]["ports"][0]["port"] == int(port)
            environment["RINGHOLD_URL"] = f"http://{self.routers[0]}:8000"
        with open(self.log(name), "ab") as log:
            command = [self.binary, *arguments]
            return Pod(address, subprocess.Popen(command, env=environment, stdout=log, stderr=log, cwd=self.plane.folder))

    def provide(self, pod: Object, volume: Object) -> Path:
        """Returns the folder of a claim, or writes the files of a Secret or ConfigMap to a new one."""
        if "persistentVolumeClaim" in volume:
            claim = self.plane.call("GET", f"{NAMESPACE}/persistentvolumeclaims/{volume['persistentVolumeClaim']['claimName']}")
            folder = self.plane.folder / f"claim-{claim['metadata']['uid']}"
            folder.mkdir(exist_ok=True)
            return folder
        if source := volume.get("secret"):
            data = self.plane.call("GET", f"{NAMESPACE}/secrets/{source['secretName']}")["data"]
            files = {key: base64.b64decode(value) for key, value in data.items()}
        else:
            source = volume["configMap"]
            files = {key: text.encode() for key, text in self.plane.call("GET", f"{NAMESPACE}/configmaps/{source['name']}")["data"].items()}
        folder = self.plane.folder / f"{pod['metadata']['uid']}-{volume['name']}"
        folder.mkdir(exist_ok=True)
        for item in source.get("items") or [{"key": key, "path": key} for key in files]:
            (folder / item["path"]).write_bytes(files[item["key"]])
            (folder / item["path"]).chmod(source["defaultMode"])
        return folder

    def environment(self, pod: Object) -> dict[str, str]:
        """Resolves a container's variables as the kubelet does."""
        [container], metadata = pod["spec"]["containers"], pod["metadata"]
        values: dict[str, str] = {}
        for source in container.get("envFrom", []):
            if "configMapRef" in source:
                values |= self.plane.call("GET", f"{NAMESPACE}/configmaps/{source['configMapRef']['name']}")["data"]
            else:
                secret = self.plane.call("GET", f"{NAMESPACE}/secrets/{source['secretRef']['name']}")["data"]
                values |= {name: base64.b64decode(value).decode() for name, value in secret.items()}
        fields = {"metadata.name": metadata["name"]} | {f"metadata.labels['{name}']": value for name, value in metadata["labels"].items()}
        fields["spec.nodeName"] = pod["spec"]["nodeName"]
        for variable in container.get("env", []):
            if "valueFrom" in variable:
                values[variable["name"]] = fields.get(variable["valueFrom"]["fieldRef"]["fieldPath"], "")
            else:
                values[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda name: values[name[1]], variable["value"])
        return values
