"""Checks what `helm template` makes of the chart's values, and that the released charts can be upgraded to it. .ci/manifests runs it."""

import json
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

import kubernetes_validate  # type: ignore[import-untyped]
import yaml  # type: ignore[import-untyped]
from charts import CHART, RELEASED, ROOT, is_in_history, released_chart
from control_plane import Object

Objects = dict[tuple[str, str], Object]

# Turns on the optional objects, with values that all released charts have.
OPTIONAL: Object = {
    "backup": {"enabled": True},
    "ingress": {"enabled": True},
    "serviceMonitor": {"enabled": True, "labels": {"team": "monitoring"}},
    "internalTls": {"nodeSecret": "node-tls", "routerSecret": "router-tls"},
    "node": {"nodeSelector": {"disk": "ssd"}, "tolerations": [{"key": "dedicated"}]},
}
EVERYTHING: Object = OPTIONAL | {"config": {"cluster": {"replication_factor": 2}}, "router": {"autoscaling": {"enabled": True}}}
CLAIM_TYPE: Object = {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}


def template(values: Object, chart: Path = CHART, kubernetes: str = "1.35.0", api: str = "v1") -> subprocess.CompletedProcess[str]:
    command = ["helm", "template", "shop", str(chart), "--namespace=default", f"--kube-version={kubernetes}", "--values=-"]
    command.append(f"--api-versions={api}")
    return subprocess.run(command, input=json.dumps(values), capture_output=True, text=True, check=False)


def render(values: Object, chart: Path = CHART, kubernetes: str = "1.35.0", api: str = "v1") -> Objects:
    """Returns the objects by kind and name, which must be unique."""
    result = template(values, chart, kubernetes, api)
    assert result.returncode == 0, result.stderr
    objects: Objects = {}
    for one in filter(None, yaml.safe_load_all(result.stdout)):
        key = one["kind"], one["metadata"]["name"]
        assert key not in objects, f"there are two objects {key}"
        objects[key] = one
    return objects


def find(value: Any, *fields: str) -> list[Any]:
    """Returns the values of these fields at any depth."""
    if isinstance(value, dict):
        return [found for field, inner in sorted(value.items()) for found in ([inner] if field in fields else find(inner, *fields))]
    return [found for inner in value for found in find(inner, *fields)] if isinstance(value, list) else []


def pods(objects: Objects) -> list[tuple[str, Object]]:
    """Returns the pod templates, each with the value that configures it: `node`, `router` or `jobs`."""
    values = {"StatefulSet": "node", "Deployment": "router"}
    return [(values.get(kind, "jobs"), pod) for (kind, _), one in objects.items() for pod in find(one, "template")]


def fixed_parts(one: Object) -> list[Any]:
    """Returns what an upgrade must not change: Kubernetes would refuse it, or the old pods would no longer be selected."""
    if one["kind"] == "NetworkPolicy":
        return [one["spec"]["podSelector"]]
    # The API server ignores the type of a claim template when it compares two versions.
    claims = [CLAIM_TYPE | claim for templates in find(one, "volumeClaimTemplates") for claim in templates]
    return claims + find(one, "selector", "podSelector", "labelSelector", "serviceName", "podManagementPolicy")


def keeps(new: Any, old: Any) -> bool:
    """Tells whether `new` has everything that `old` has."""
    if isinstance(old, dict):
        return all(field in new and keeps(new[field], inner) for field, inner in old.items()) if isinstance(new, dict) else False
    if isinstance(old, list):
        return all(any(keeps(candidate, inner) for candidate in new) for inner in old)
    return bool(new == old)


def source_of_file(pod: Object, variable: str) -> tuple[str, str]:
    """Follows a variable that names a file to the Secret or ConfigMap and the entry that the file comes from."""
    [container] = pod["spec"]["containers"]
    [path] = [Path(one["value"]) for one in container["env"] if one["name"] == variable]
    [mount] = [mount for mount in container["volumeMounts"] if Path(mount["mountPath"]) == path.parent]
    assert "subPath" not in mount, "the kubelet would never update the file"
    [volume] = [volume for volume in pod["spec"]["volumes"] if volume["name"] == mount["name"]]
    source = volume.get("secret") or volume["configMap"]
    [key] = [item["key"] for item in source["items"] if item["path"] == path.name] if "items" in source else [path.name]
    return f"secret/{source['secretName']}" if "secret" in volume else f"configmap/{source['name']}", key


def pod_values(value: str) -> Object:
    """Returns all settings of a pod, each marked with the name of its value."""
    terms = [{"matchExpressions": [{"key": value, "operator": "Exists"}]}]
    return {
        "nodeSelector": {"pool": value},
        "tolerations": [{"key": value}],
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}},
        "priorityClassName": value,
        "podLabels": {"pod": value},
        "podAnnotations": {"pod": value},
        "extraVolumes": [{"name": "extra", "configMap": {"name": value}}],
        "extraVolumeMounts": [{"name": "extra", "mountPath": f"/etc/{value}"}],
    }


class Chart(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_each_pod_gets_the_settings_of_its_own_value(self) -> None:
        plain = pods(render(EVERYTHING))
        values: Object = {value: pod_values(value) for value in ("node", "router", "jobs")}
        objects = render(EVERYTHING | values)
        self.assertEqual(sorted(value for value, _ in pods(objects)), ["jobs", "jobs", "jobs", "node", "router"])
        for (value, pod), (_, before) in zip(pods(objects), plain, strict=True):
            wanted, spec = values[value], pod["spec"]
            for field in ("nodeSelector", "tolerations", "priorityClassName"):
                self.assertEqual(spec[field], wanted[field])
            self.assertEqual(spec["affinity"], before["spec"].get("affinity", {}) | wanted["affinity"])
            self.assertEqual(pod["metadata"]["labels"], before["metadata"]["labels"] | wanted["podLabels"])
            self.assertEqual(pod["metadata"]["annotations"], before["metadata"].get("annotations", {}) | wanted["podAnnotations"])
            self.assertEqual(spec["volumes"], before["spec"]["volumes"] + wanted["extraVolumes"])
            self.assertEqual(find(pod, "volumeMounts"), [mounts + wanted["extraVolumeMounts"] for mounts in find(before, "volumeMounts")])
        for (kind, _), one in objects.items():
            if kind != "ServiceMonitor":
                kubernetes_validate.validate(one, "1.30", strict=True)

    def test_an_anti_affinity_replaces_that_of_the_chart(self) -> None:
        affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "rack"}]}}
        self.assertEqual(find(render({"node": {"affinity": affinity}})["StatefulSet", "shop-node"], "affinity"), [affinity])

    def test_separate_machines_are_required_of_nodes_beside_the_rules_of_the_user(self) -> None:
        required = "requiredDuringSchedulingIgnoredDuringExecution"
        self.assertEqual(find(list(render({}).values()), required), [])
        for own in ([], [{"topologyKey": "rack"}]):
            affinity = {"podAntiAffinity": {required: own}} if own else {}
            objects = render({"node": {"requireSeparateMachines": True, "affinity": affinity}})
            nodes = objects["StatefulSet", "shop-node"]
            term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": nodes["spec"]["selector"]}
            self.assertEqual(find(list(objects.values()), required), [[*own, term]])
            kubernetes_validate.validate(nodes, "1.30", strict=True)

    def test_nodes_know_their_machine_and_wait_for_peers_unless_the_settings_decide(self) -> None:
        def environment(values: Object) -> Object:
            [variables] = find(render(values)["StatefulSet", "shop-node"], "env")
            return {one["name"]: one.get("value") or one["valueFrom"]["fieldRef"]["fieldPath"] for one in variables}

        self.assertTrue(keeps(environment({}), {"RINGHOLD_MACHINE": "spec.nodeName", "RINGHOLD_WAIT_FOR_PEERS": "true"}))
        self.assertNotIn("RINGHOLD_WAIT_FOR_PEERS", environment({"settings": {"RINGHOLD_WAIT_FOR_PEERS": "false"}}))

    def test_the_default_limits_only_configure_a_new_cluster(self) -> None:
        initial = {"RINGHOLD_INITIAL_MAX_MEMORY": "700000000", "RINGHOLD_INITIAL_MAX_ITEMS": "0"}
        own = {"CACHE_MAX_MEMORY": "6000000000"}
        old: Object = {"image": {"tag": "0.6.0"}}
        config: Object = {"config": {"namespaces": {"default": {"max_memory": "1GiB"}}}}
        cases: list[tuple[Object, Object]] = [
            ({}, initial),
            ({"image": {"tag": "latest"}}, initial),
            ({"settings": own}, initial | own),
            (config | {"settings": own}, {"RINGHOLD_INITIAL_MAX_ITEMS": "0"}),
            (config | {"configPrune": True}, {}),
            # This image knows only the usual names, and they never change its running cluster.
            (old, {"CACHE_MAX_MEMORY": "700000000", "CACHE_MAX_ITEMS": "0"}),
            (old | {"settings": own}, own | {"CACHE_MAX_ITEMS": "0"}),
            (old | config, {"CACHE_MAX_ITEMS": "0"}),
        ]
        for values, expected in cases:
            settings = render(values)["ConfigMap", "shop"]["data"]
            self.assertEqual({name: value for name, value in settings.items() if "_MAX_" in name}, expected, values)

    def test_user_ids_are_left_to_a_platform_that_assigns_them(self) -> None:
        image = {"runAsUser": 10001, "runAsGroup": 10001, "fsGroup": 10001}
        cases: list[tuple[Object, str, Object]] = [
            ({}, "v1", image),
            ({}, "security.openshift.io/v1", {}),
            ({"fsGroup": 1000680000}, "security.openshift.io/v1", {"fsGroup": 1000680000}),
            ({"runAsUser": None, "fsGroup": None}, "v1", {"runAsGroup": 10001}),
            ({"runAsGroup": 0}, "v1", image | {"runAsGroup": 0}),
        ]
        for given, api, expected in cases:
            for _, pod in pods(render(EVERYTHING | {"podSecurityContext": given}, api=api)):
                context = pod["spec"]["securityContext"]
                self.assertEqual({field: context[field] for field in image if field in context}, expected, (given, api))
                self.assertTrue(context["runAsNonRoot"])

    def test_labels_and_annotations_reach_all_objects_but_no_selector_or_claim_template(self) -> None:
        plain = render(EVERYTHING)
        values: Object = {"commonLabels": {"team": "shop"}, "commonAnnotations": {"owner": "shop"}}
        values["service"] = {"labels": {"exposed": "yes"}, "annotations": {"internal": "true"}}
        values |= {value: EVERYTHING.get(value, {}) | {"podLabels": {"pod": value}} for value in ("node", "router", "jobs")}
        objects = render(EVERYTHING | values)
        # The job that binds the backup's claim is named after its pod.
        for (key, one), before in zip(objects.items(), plain.values(), strict=True):
            own = values["service"] if key == ("Service", "shop") else {"labels": {}, "annotations": {}}
            self.assertEqual(one["metadata"]["labels"], {"team": "shop"} | before["metadata"]["labels"] | own["labels"], key)
            annotations = {"owner": "shop"} | before["metadata"].get("annotations", {}) | own["annotations"]
            unchecked = {"checksum/pod": ""}
            self.assertEqual(one["metadata"]["annotations"] | unchecked, annotations | unchecked, key)
            self.assertEqual(fixed_parts(one), fixed_parts(before), key)
        self.assertEqual({pod["metadata"]["labels"]["team"] for _, pod in pods(objects)}, {"shop"})

    def test_two_copies_in_a_parent_chart_share_no_name_and_no_pod(self) -> None:
        parent = self.folder / "shop"
        subprocess.run(["helm", "create", str(parent)], check=True, capture_output=True)
        shutil.copytree(CHART, parent / "charts/ringhold")
        with open(parent / "Chart.yaml", "a") as chart:
            yaml.safe_dump({"dependencies": [{"name": "ringhold", "version": "*", "alias": alias} for alias in ("one", "two")]}, chart)
        objects = render({"one": EVERYTHING | {"fullnameOverride": "cache"}, "two": EVERYTHING | {"nameOverride": "sessions"}}, parent)
        for name in ("cache", "shop-sessions"):
            for service, workload in ((name, ("Deployment", f"{name}-router")), (f"{name}-node", ("StatefulSet", f"{name}-node"))):
                selector = objects["Service", service]["spec"]["selector"]
                selected = [
                    key for key, one in objects.items() for pod in find(one, "template") if keeps(pod["metadata"]["labels"], selector)
                ]
                self.assertEqual(selected, [workload])
            self.assertIn(f"{name}-node-0.{name}-node.default.svc", str(objects["Deployment", f"{name}-router"]))
            self.assertIn(f"http://{name}:8000", find(objects["Job", f"{name}-config"], "value"))

    def test_without_authentication_only_the_own_namespace_and_monitoring_are_admitted(self) -> None:
        def admitted(values: Object) -> list[Any]:
            policy = render(values | {"redis": {"enabled": True}})["NetworkPolicy", "shop-router"]
            return [rule.get("from") for rule in policy["spec"]["ingress"]]

        own: Object = {"podSelector": {}}
        monitoring = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "monitoring"}}}
        for settings in ({}, {"CACHE_AUTH_ENABLED": "false"}):
            self.assertEqual(admitted({"settings": settings}), [[own, monitoring], [own]])
        self.assertEqual(admitted({"existingSecret": "access"}), [None, None])
        self.assertEqual(admitted({"settings": {"CACHE_AUTH_ENABLED": "True"}}), [None, None])
        for peers in admitted({"networkPolicy": {"clients": {"app": "shop"}}}):
            self.assertIn({"namespaceSelector": {}, "podSelector": {"matchLabels": {"app": "shop"}}}, peers)

    def test_only_nodes_and_routers_get_the_cluster_secret(self) -> None:
        for extra, key in (({}, "RINGHOLD_CLUSTER_SECRET"), ({"clusterSecretKey": "password"}, "password")):
            for value, pod in pods(render(EVERYTHING | {"internalTls": {"clusterSecret": "inside"} | extra})):
                if value == "jobs":
                    self.assertNotIn("inside", str(pod))
                else:
                    self.assertEqual(source_of_file(pod, "RINGHOLD_CLUSTER_SECRET_FILE"), ("secret/inside", key))

    def test_a_trust_bundle_replaces_only_the_ca(self) -> None:
        cases: list[tuple[Object, tuple[str, str] | None]] = [
            ({}, None),
            ({"configMap": "trust"}, ("configmap/trust", "ca.crt")),
            ({"secret": "trust", "key": "bundle.pem"}, ("secret/trust", "bundle.pem")),
        ]
        for bundle, source in cases:
            for value, pod in pods(render({"internalTls": OPTIONAL["internalTls"] | {"trustBundle": bundle}})):
                self.assertEqual(source_of_file(pod, "RINGHOLD_INTERNAL_CA_FILE"), source or (f"secret/{value}-tls", "ca.crt"))
                self.assertEqual(source_of_file(pod, "RINGHOLD_INTERNAL_KEY_FILE"), (f"secret/{value}-tls", "tls.key"))

    def test_values_that_cannot_work_are_refused_with_a_remedy(self) -> None:
        cases: list[tuple[Object, str]] = [
            ({"commonLabels": {"app.kubernetes.io/name": "shop"}}, "commonLabels has the label app.kubernetes.io/name"),
            ({"jobs": {"podLabels": {"app.kubernetes.io/component": "router"}}}, "jobs.podLabels has the label"),
            ({"nameOverride": "n" * 36}, "shorten nameOverride"),
            ({"internalTls": {"clusterSecret": "rhs_" + "0" * 64}}, "give the name of that Secret"),
            ({"internalTls": {"clusterSecret": "inside", "nodeSecret": "node-tls"}}, "unset either clusterSecret"),
            ({"internalTls": {"trustBundle": {"secret": "trust"}}}, "set nodeSecret and routerSecret"),
            ({"internalTls": OPTIONAL["internalTls"] | {"trustBundle": {"secret": "a", "configMap": "b"}}}, "unset one of them"),
        ]
        for values, remedy in cases:
            self.assertIn(remedy, template(values).stderr)

    def test_probes_use_their_own_port_unless_the_image_may_lack_it(self) -> None:
        for tag, expected in {"": 8001, "v0.6.1-build": 8001, "0.5.0": 8000, "1.4.2": 8000, "latest": 8000}.items():
            [router] = [one for (kind, _), one in render({"image": {"tag": tag}}).items() if kind == "Deployment"]
            [container] = router["spec"]["template"]["spec"]["containers"]
            ports = {port["name"]: port["containerPort"] for port in container["ports"]}
            probes = [container[f"{probe}Probe"] for probe in ("startup", "liveness", "readiness")]
            self.assertEqual([ports[probe["httpGet"]["port"]] for probe in probes], 3 * [expected], tag)
            self.assertEqual({"name": "RINGHOLD_PROBE_PORT", "value": "8001"} in container["env"], expected == 8001, tag)

    def test_zones_from_machines_need_kubernetes_1_34(self) -> None:
        values = {"node": {"zoneFromMachine": True}}
        self.assertIn("or 1.34 with the feature gate", template(values, kubernetes="1.32.0").stderr)
        # `helm template` prints no notes, so this copy puts them into an object.
        chart = shutil.copytree(CHART, self.folder / "chart")
        notes = 'kind: Notes\nmetadata: {name: notes}\ntext: {{ include "ringhold/templates/NOTES.txt" . | toJson }}'
        (chart / "templates/notes.yaml").write_text(notes)
        warned = ["has no effect" in render(values, chart, version)["Notes", "notes"]["text"] for version in ("1.33.4-eks-1", "1.34.0")]
        self.assertEqual(warned, [True, False])

    def test_the_load_balancer_of_the_manual_is_internal_with_both_controllers_of_aws(self) -> None:
        example = next(part for part in (ROOT / "docs/operate/kubernetes.md").read_text().split("```") if "type: LoadBalancer" in part)
        annotations = render(yaml.safe_load(example.removeprefix("yaml")))["Service", "shop"]["metadata"]["annotations"]
        for name, value in (("internal", "true"), ("scheme", "internal")):
            self.assertEqual(annotations.get(f"service.beta.kubernetes.io/aws-load-balancer-{name}"), value)

    def test_the_claim_template_has_the_type_that_the_api_server_reports(self) -> None:
        [claim] = render({})["StatefulSet", "shop-node"]["spec"]["volumeClaimTemplates"]
        self.assertTrue(keeps(claim, CLAIM_TYPE), claim)

    def test_the_sidecar_annotations_of_the_manual_reach_all_pods(self) -> None:
        example = next(part for part in (ROOT / "docs/operate/kubernetes.md").read_text().split("```") if "nativeSidecar" in part)
        values = yaml.safe_load(example.removeprefix("yaml"))
        for _, pod in pods(render(EVERYTHING | values)):
            self.assertTrue(keeps(pod["metadata"]["annotations"], values["node"]["podAnnotations"]), pod["metadata"])

    def test_the_released_charts_upgrade_in_place(self) -> None:
        if not is_in_history(*RELEASED):
            print("NOT RUN: the released charts are not in this clone (git fetch --unshallow)")
            self.skipTest("no history")
        fresh = render(OPTIONAL)
        for commit in RELEASED:
            old = released_chart(commit, self.folder)
            # With --reuse-values, Helm uses the old chart's defaults in place of the new ones.
            reused = shutil.copytree(CHART, self.folder / f"reused-{commit}")
            for file in ("values.yaml", "Chart.yaml"):
                shutil.copy(old / file, reused)
            before, after = render(OPTIONAL, old), render(OPTIONAL, reused)
            for key, one in before.items():
                # This annotation changes with anything that is added to the pod.
                one["metadata"].get("annotations", {}).pop("checksum/pod", None)
                if key[0] != "Job":
                    self.assertEqual([fixed_parts(after[key]), fixed_parts(fresh[key])], 2 * [fixed_parts(one)], (commit, key))
                    self.assertTrue(commit != RELEASED[-1] or keeps(after[key], one), f"{key} has lost or changed a field:\n{after[key]}")


if __name__ == "__main__":
    unittest.main()
