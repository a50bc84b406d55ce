"""The scenarios of upgrades and rollbacks."""

import os

from charts import RELEASED, released_chart
from control_plane import ControlPlane, Object, until
from pods import NAMESPACE, Pods
from release import APPS, Release

# Helm 3 patches objects on the client, and Helm 4 applies them on the server.
HELM_3, HELM_4 = os.environ["RINGHOLD_HELM_3"], "helm"


def released(plane: ControlPlane, pods: Pods) -> None:
    """The previous release's chart is upgraded with --reuse-values, keeps its StatefulSet and items, and is rolled back."""
    release = Release(plane, pods)
    for installer, upgrader in ((HELM_3, HELM_3), (HELM_3, HELM_4), (HELM_4, HELM_4)):
        release.program = installer
        release.install(chart=released_chart(RELEASED[-1], plane.folder))
        before = plane.call("GET", f"{APPS}/statefulsets/cache-node")
        release.program = upgrader
        assert release.upgrade("commonLabels.team=shop,jobs.priorityClassName=batch")
        after = plane.call("GET", f"{APPS}/statefulsets/cache-node")
        assert after["metadata"]["uid"] == before["metadata"]["uid"] and after["spec"]["template"]["metadata"]["labels"]["team"] == "shop"
        release.check(3)
        if installer == HELM_3:
            release.uninstall()
    for rename in ("fullnameOverride=other", "nameOverride=other", "nameOverride=other,fullnameOverride=cache"):
        assert not release.upgrade(rename) and "restore nameOverride" in release.error
    assert release.helm("rollback", "1")
    release.check(3)


def autoscaler(plane: ControlPlane, pods: Pods) -> None:
    """No upgrade or rollback stops a router while the autoscaler is on. Without metrics, that only enforces its minimum."""
    release = Release(plane, pods)
    # Only the number of pods matters here, so they are left without a machine.
    release.shell("kubectl taint nodes --all dedicated:NoSchedule")
    release.wait = []

    def routers() -> int:
        return int(plane.call("GET", f"{APPS}/deployments/cache-router")["spec"]["replicas"])

    for program in (HELM_3, HELM_4):
        release.program = program
        assert release.helm("install", "--set=router.replicas=4")
        until("four routers", lambda: len(release.pod_ids("router")) == 4)
        running = release.pod_ids("router")
        for values in ("router.autoscaling.enabled=true,router.replicas=2", "router.autoscaling.maxReplicas=9"):
            assert release.upgrade(values)
            assert (routers(), release.pod_ids("router")) == (4, running), routers()
        assert release.upgrade("router.replicas=5")
        until("the autoscaler to add a router", lambda: len(release.pod_ids("router")) == 5)
        running = release.pod_ids("router")
        assert release.upgrade("router.replicas=2") and release.upgrade("router.autoscaling.maxReplicas=8") and release.helm("rollback")
        assert (routers(), release.pod_ids("router")) == (5, running), routers()
        assert release.upgrade("router.autoscaling.enabled=false", *(["--force-conflicts"] if program == HELM_4 else []))
        assert routers() == 2
        release.uninstall()


def storage(plane: ControlPlane, pods: Pods) -> None:
    """The manual's procedure grows the claims without restarting a node. No volume here has a driver that would then expand it."""
    release = Release(plane, pods)
    release.install("node.storage.size=1024Mi", "node.replicas=4")
    release.check(4)
    running = release.pod_ids("node")
    # These fail before the scale-in.
    assert not release.upgrade("node.storage.size=5Gi,node.replicas=3") and "Growing the storage" in release.error
    assert not release.upgrade("node.storage.className=fast,node.replicas=3") and "restore a backup" in release.error
    assert not release.check(4)["gone"]
    assert release.upgrade("node.storage.size=1048576Ki")

    release.follow_manual("node.storage.size=5Gi")
    release.check(4)
    assert release.pod_ids("node") == running
    assert release.upgrade("node.replicas=5")
    release.check(5)
    claims = plane.call("GET", f"{NAMESPACE}/persistentvolumeclaims")["items"]
    assert [claim["spec"]["resources"]["requests"]["storage"] for claim in claims] == 5 * ["5Gi"], claims

    assert release.upgrade("node.replicas=4")
    assert not release.helm("rollback", "1")
    release.shell("kubectl delete statefulset cache-node --cascade=orphan")
    assert release.helm("rollback", "1")
    release.check(4)
    assert release.pod_ids("node") == running


def rollbacks(plane: ControlPlane, pods: Pods) -> None:
    """A scale-in can be rolled back wherever its upgrade fails, on machines that take only pods with a toleration."""
    release = Release(plane, pods)
    release.shell("kubectl taint nodes --all dedicated:NoSchedule")
    tolerations = [f"{value}.tolerations[0].key=dedicated" for value in ("node", "router", "jobs")]
    memory = "config.namespaces.default.backends.memory"
    release.install(*tolerations, "node.replicas=4", "backup.enabled=true", f"{memory}.max_memory=600000000")
    release.shell("kubectl create job now --from=cronjob/cache-backup && kubectl wait --for=condition=complete job/now --timeout=2m")
    release.check(4)

    # The API server refuses the pods, so the upgrade fails before the scale-in.
    assert not release.upgrade("node.replicas=3,node.podLabels.team=not a label") and "not a label" in release.error
    assert not release.check(4)["gone"]
    assert release.helm("rollback", "1")

    # The upgrade fails after the surplus pod has stopped.
    assert not release.upgrade(f"node.replicas=3,node.podLabels.team=shop,{memory}.strategy=unknown") and "cache-config" in release.error
    assert len(release.check(3)["gone"]) == 1
    assert [one["metadata"]["name"] for one in plane.call("GET", f"{APPS}/statefulsets")["items"]] == ["cache-node"]
    assert release.helm("rollback", "1")
    release.check(4)

    # The upgrade fails between the scale-in and the change of the StatefulSet, so the pod of the removed node stays.
    release.shell("kubectl create quota none --hard=count/poddisruptionbudgets.policy=0 && kubectl delete pdb cache-node")
    assert not release.upgrade("node.replicas=3") and "quota" in release.error
    assert len(release.api("GET", "/cluster")["gone"]) == 2
    release.shell("kubectl delete quota none")
    until("the pod to be unready", lambda: plane.call("GET", f"{APPS}/statefulsets/cache-node")["status"]["readyReplicas"] == 3)
    release.follow_manual("kubectl delete pod")
    release.check(4)

    def config() -> Object:
        fields: Object = release.api("GET", "/cache/config")["config"]
        return fields

    # A rollback restores the fields of its document, and unsets no others.
    assert release.upgrade(f"{memory}.max_memory=500000000,{memory}.default_ttl=3600") and release.helm("rollback")
    assert (config()["max_memory"], config()["default_ttl"]) == (600_000_000, 3600), config()
