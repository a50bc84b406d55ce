"""The changes that benches/full makes to a cluster under load."""

import json
import os
import signal
import time
from collections.abc import Callable
from dataclasses import dataclass

from full_cluster import Cluster, Node
from full_load import WRITES_PER_SECOND, Client
from full_meter import Meter
from servers import http

STEADY_SECONDS = 5
ABSENCE_SECONDS = 5
CHANGED_SHARE = 0.01
LOWER_LIMIT_SHARE = 2 / 3


@dataclass
class Scene:
    """What a step acts on."""

    cluster: Cluster
    meter: Meter
    bulk_client: Client


@dataclass
class Outcome:
    """What only the step itself knows."""

    recovery_seconds: float = 0
    # The records that had to be copied, apart from the load's writes.
    moved_records: int = 0


def steady(_: Scene) -> Outcome:
    time.sleep(STEADY_SECONDS)
    return Outcome()


def join(scene: Scene) -> Outcome:
    node = scene.meter.subject = scene.cluster.add()
    return Outcome(scene.cluster.settle(), node.metric("records"))


def drain(scene: Scene) -> Outcome:
    cluster = scene.cluster
    node = scene.meter.subject = cluster.nodes[-1]
    path, held, filled = cluster.path_of(node), node.metric("records"), cluster.total("filled_records_total")
    http(cluster.rest_port, f"{path}/drain", "POST", {})
    seconds = cluster.wait("the drain", lambda: cluster.status_of(node)["ranges"] == 0)
    # Records that are evicted before their range moves need not be copied.
    moved = min(held, cluster.total("filled_records_total") - filled)
    stop_cleanly(scene, node)
    http(cluster.rest_port, f"{path}/remove", "POST", {})
    cluster.nodes.remove(node)
    cluster.settle()
    return Outcome(seconds, moved)


def crash(scene: Scene) -> Outcome:
    node = scene.cluster.follower()
    scene.meter.excuse(node)
    scene.cluster.stop(node, signal.SIGKILL)
    time.sleep(ABSENCE_SECONDS)
    scene.cluster.start(node)
    return Outcome(scene.cluster.settle(), node.metric("records"))


def pause(scene: Scene) -> Outcome:
    node = scene.cluster.follower()
    scene.meter.excuse(node)
    os.kill(node.pid, signal.SIGSTOP)
    end = time.monotonic() + ABSENCE_SECONDS
    scene.bulk_client.overwrite(int(CHANGED_SHARE * scene.bulk_client.items.capacity - WRITES_PER_SECOND * ABSENCE_SECONDS))
    time.sleep(max(0, end - time.monotonic()))
    os.kill(node.pid, signal.SIGCONT)
    return Outcome(scene.cluster.settle())


def restart(scene: Scene) -> Outcome:
    seconds = []
    for node in scene.cluster.nodes:
        stop_cleanly(scene, node)
        scene.cluster.start(node)
        seconds.append(scene.cluster.settle())
    return Outcome(max(seconds))


def limit(scene: Scene) -> Outcome:
    scene.cluster.set_limit(int(scene.cluster.max_memory * LOWER_LIMIT_SHARE))
    return Outcome(scene.cluster.settle())


def stop_cleanly(scene: Scene, node: Node) -> None:
    cluster, path = scene.cluster, f"{scene.cluster.path_of(node)}/safe-to-stop"
    cluster.wait("a node to be safe to stop", lambda: json.loads(http(cluster.rest_port, path))["safe"], stable_seconds=0)
    scene.meter.excuse(node)
    cluster.stop(node, signal.SIGTERM)


Step = Callable[[Scene], Outcome]
# The steps run in this order. The lower limit is last, because it stays in force.
CHANGES: dict[str, Step] = {"join": join, "drain": drain, "crash": crash, "pause": pause, "restart": restart, "limit": limit}
