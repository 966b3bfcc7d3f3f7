"""Uses a cluster through Debian's python3-kubernetes. Arguments: namespace, image. Prints one line for each successful step."""

import sys
import tempfile

from kubernetes import client, config, utils, watch
from kubernetes.stream import stream

NAMESPACE, IMAGE = sys.argv[1:3]

MANIFEST = f"""
apiVersion: v1
kind: ConfigMap
metadata: {{name: python, labels: {{client: python}}}}
data: {{time: "08:30"}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{name: python, labels: {{client: python}}}}
spec:
  replicas: 1
  selector: {{matchLabels: {{client: python}}}}
  template:
    metadata: {{labels: {{client: python}}}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: {IMAGE}
        command: [busybox, sh, -c, "echo started; trap 'exit 0' TERM; busybox sleep 1000 & wait"]
"""


def expect(actual, expected):
    if actual != expected:
        raise SystemExit(f"expected {expected!r}, got {actual!r}")


def create_from_yaml():
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        file.write(MANIFEST)
        file.flush()
        utils.create_from_yaml(client.ApiClient(), file.name, namespace=NAMESPACE)


def read_typed_lists():
    """The client raises an error if an object lacks a required field."""
    for api in (
        client.CoreV1Api(),
        client.AppsV1Api(),
        client.BatchV1Api(),
        client.RbacAuthorizationV1Api(),
        client.StorageV1Api(),
        client.CoordinationV1Api(),
        client.DiscoveryV1Api(),
        client.PolicyV1Api(),
        client.AutoscalingV1Api(),
    ):
        names = [name for name in dir(api) if name.startswith("list_") and not name.endswith("_with_http_info")]
        for name in names:
            if "_namespaced_" in name:
                continue
            try:
                getattr(api, name)(limit=50)
            except client.ApiException as error:
                # Kinds that the cluster does not serve.
                expect((name, error.status), (name, 404))


def watch_until_running(core):
    events = watch.Watch().stream(
        core.list_namespaced_pod, NAMESPACE, label_selector="client=python", timeout_seconds=90, allow_watch_bookmarks=True
    )
    for event in events:
        if event["type"] != "BOOKMARK" and event["object"].status.phase == "Running":
            return event["object"].metadata.name
    raise SystemExit("the pod is not running after 90 s")


def run_command(core, pod):
    session = stream(
        core.connect_get_namespaced_pod_exec,
        pod,
        NAMESPACE,
        command=["busybox", "sh", "-c", "read line; echo got $line; echo err >&2; exit 7"],
        stdin=True,
        stdout=True,
        stderr=True,
        tty=False,
        _preload_content=False,
    )
    session.write_stdin("text\n")
    session.run_forever(timeout=30)
    expect((session.read_stdout(), session.read_stderr(), session.returncode), ("got text\n", "err\n", 7))


def patch_in_all_ways(core):
    labels = core.patch_namespaced_config_map("python", NAMESPACE, {"metadata": {"labels": {"patched": "yes"}}}).metadata.labels
    expect(labels, {"client": "python", "patched": "yes"})
    operations = [{"op": "replace", "path": "/data/time", "value": "09:00"}]
    expect(core.patch_namespaced_config_map("python", NAMESPACE, operations, dry_run="All").data, {"time": "09:00"})
    expect(core.read_namespaced_config_map("python", NAMESPACE, pretty=True).data, {"time": "08:30"})


def main():
    config.load_kube_config()
    core, apps = client.CoreV1Api(), client.AppsV1Api()
    create_from_yaml()
    print("created", flush=True)
    pod = watch_until_running(core)
    print("watched", flush=True)
    read_typed_lists()
    print("listed", flush=True)
    run_command(core, pod)
    print("executed", flush=True)
    expect(core.read_namespaced_pod_log(pod, NAMESPACE, tail_lines=5, timestamps=False), "started\n")
    expect(next(watch.Watch().stream(core.read_namespaced_pod_log, pod, NAMESPACE)), "started")
    print("read logs", flush=True)
    patch_in_all_ways(core)
    apps.patch_namespaced_deployment_scale("python", NAMESPACE, {"spec": {"replicas": 0}})
    expect(apps.read_namespaced_deployment_scale("python", NAMESPACE).spec.replicas, 0)
    print("patched", flush=True)
    apps.delete_namespaced_deployment("python", NAMESPACE, propagation_policy="Foreground", grace_period_seconds=0)
    core.delete_collection_namespaced_config_map(NAMESPACE, label_selector="client=python")
    expect(core.list_namespaced_config_map(NAMESPACE, label_selector="client=python").items, [])
    print("deleted", flush=True)


main()
