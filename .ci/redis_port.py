"""Follows the Redis port through rendered manifests: from the service, through the network policy, to the router's listener.

`redis_port.py FOLDER`, where FOLDER holds the files that .ci/manifests rendered.
"""

import sys
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped]


def load(file: Path) -> dict[str, Any]:
    """Returns the `spec` of each of the routers' objects, by kind."""
    objects = [one for one in yaml.safe_load_all(file.read_text()) if one]
    labelled = [one for one in objects if one["metadata"]["labels"].get("app.kubernetes.io/component") == "router"]
    named = [one for one in objects if one["metadata"]["name"].endswith("-router")]
    return {one["kind"]: one["spec"] for one in labelled + named}


def check_closed(file: Path) -> None:
    """Checks that only the API is served, forwarded and admitted."""
    routers = load(file)
    container = routers["Deployment"]["template"]["spec"]["containers"][0]
    assert [port["port"] for port in routers["Service"]["ports"]] == [8000], file
    assert [rule["ports"] for rule in routers["NetworkPolicy"]["ingress"]] == [[{"port": 8000}]], file
    assert "RINGHOLD_REDIS_PORT" not in [variable["name"] for variable in container["env"]], file


def check_open(file: Path, service_port: int, clients: dict[str, str] | None = None) -> None:
    """Checks that the service's port leads to the Redis listener, for the pods with the labels `clients` or the own namespace."""
    routers = load(file)
    container = routers["Deployment"]["template"]["spec"]["containers"][0]
    target = {port["port"]: port["targetPort"] for port in routers["Service"]["ports"]}[service_port]
    listener = {port["name"]: port["containerPort"] for port in container["ports"]}[target]
    assert {"name": "RINGHOLD_REDIS_PORT", "value": str(listener)} in container["env"], file
    [rule] = [rule for rule in routers["NetworkPolicy"]["ingress"] if {"port": listener} in rule["ports"]]
    admitted = {"namespaceSelector": {}, "podSelector": {"matchLabels": clients}} if clients else {"podSelector": {}}
    assert rule["from"] == [admitted], file


if __name__ == "__main__":
    folder = Path(sys.argv[1])
    check_closed(folder / "ringhold.yaml")
    check_closed(folder / "plain.yaml")
    check_open(folder / "redis.yaml", 6379)
    check_open(folder / "plain-redis.yaml", 6379)
    check_open(folder / "everything.yaml", 6380, {"app": "shop"})
    print("the Redis port is closed by default, and reaches the routers when it is turned on")
