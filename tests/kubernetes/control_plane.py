"""Starts etcd and the Kubernetes API server, controllers and scheduler on loopback, and calls the API."""

import json
import secrets
import ssl
import subprocess
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

Object = dict[str, Any]
SERVER = "https://127.0.0.1:6443"


def until(what: str, is_so: Callable[[], object], seconds: float = 120) -> None:
    """Polls until the condition holds. A failed request counts as not holding."""
    deadline, error = time.monotonic() + seconds, None
    while time.monotonic() < deadline:
        try:
            if is_so():
                return
        except OSError as failed:
            error = failed
        time.sleep(0.2)
    raise TimeoutError(f"waited in vain for {what}") from error


class ControlPlane:
    """A control plane that keeps its files in one folder. Its processes end with the PID namespace."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.token, self.kubeconfig = folder, secrets.token_hex(), folder / "kubeconfig"
        key, certificate, tokens = folder / "tls.key", folder / "tls.crt", folder / "tokens"
        request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=api", "-addext", "subjectAltName=IP:127.0.0.1"]
        subprocess.run([*request, "-keyout", key, "-out", certificate], check=True, capture_output=True)
        tokens.write_text(f"{self.token},admin,admin,system:masters\n")
        config = {
            "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": SERVER, "certificate-authority": str(certificate)}}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        }
        self.kubeconfig.write_text(json.dumps(config))
        https = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=certificate))
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), https)
        self.start("etcd", f"--data-dir={folder}/etcd")
        self.start(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            "--service-cluster-ip-range=10.96.0.0/24",
            f"--tls-cert-file={certificate}",
            f"--tls-private-key-file={key}",
            f"--token-auth-file={tokens}",
            "--service-account-issuer=test",
            f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
            "--feature-gates=PodTopologyLabelsAdmission=true",
            # The machines have no kubelet that would report them as ready.
            "--disable-admission-plugins=TaintNodesByCondition",
        )
        until("the API server", lambda: self.call("GET", "/api/v1/namespaces/default"))
        client = [f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0"]
        # The controllers for Services reject loopback addresses, and the one for machines would evict all pods.
        self.start("kube-controller-manager", *client, "--controllers=*,-nodelifecycle,-endpoint,-endpointslice")
        self.start("kube-scheduler", *client)
        until("the controllers", lambda: self.call("GET", "/api/v1/namespaces/default/serviceaccounts/default"))

    def start(self, *command: str) -> None:
        with open(self.folder / f"{command[0]}.log", "wb") as log:
            subprocess.Popen(command, stdout=log, stderr=log, cwd=self.folder)

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": content_type}
        request = urllib.request.Request(SERVER + path, json.dumps(body).encode() if body else None, headers, method=method)
        with self.opener.open(request, timeout=30) as response:
            parsed: Object = json.load(response)
            return parsed
