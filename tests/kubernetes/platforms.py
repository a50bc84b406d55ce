"""The scenario of a cluster with too few machines, and of one that assigns user ids."""

from control_plane import ControlPlane, Object, until
from pods import NAMESPACE, Pods
from release import APPS, Release

# The chart recognises OpenShift by this API.
OPENSHIFT: Object = {
    "metadata": {"name": "securitycontextconstraints.security.openshift.io"},
    "spec": {
        "group": "security.openshift.io",
        "scope": "Cluster",
        "names": {"plural": "securitycontextconstraints", "kind": "SecurityContextConstraints"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}],
    },
}


def platforms(plane: ControlPlane, pods: Pods) -> None:
    """doctor notices a shared machine, and the manual's upgrade ends that. Only a new release leaves its user ids to OpenShift."""
    release = Release(plane, pods)

    def doctor() -> str:
        return f"ringhold doctor --url http://{pods.routers[0]}:8000 --api-key {release.key}"

    def user() -> object:
        return plane.call("GET", f"{APPS}/statefulsets/cache-node")["spec"]["template"]["spec"]["securityContext"].get("runAsUser")

    release.shell("kubectl cordon machine-2 machine-3 machine-4 machine-5")
    release.install()
    release.check(3)
    release.shell(f"({doctor()} || true) | grep 'share the machine machine-'")

    plane.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", OPENSHIFT)
    until("the API of OpenShift", lambda: any(group["name"] == "security.openshift.io" for group in plane.call("GET", "/apis")["groups"]))
    release.shell("kubectl uncordon machine-2")
    release.follow_manual("node.requireSeparateMachines=true")
    release.check(3)
    nodes = plane.call("GET", f"{NAMESPACE}/pods?labelSelector=app.kubernetes.io/component=node")["items"]
    assert len({pod["spec"]["nodeName"] for pod in nodes}) == 3
    release.shell(f"({doctor()} || true) | awk '/share the machine/ {{ exit 1 }}'")
    assert user() == 10001

    release.uninstall()
    release.install()
    assert user() is None
    assert release.upgrade("commonAnnotations.team=shop") and user() is None
