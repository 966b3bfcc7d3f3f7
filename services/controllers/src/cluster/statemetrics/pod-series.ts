import { type Container, type ContainerStatus, type Pod, controllerOf, findCondition } from "@trireme/api";
import type { Exposition, SampleLabels } from "@trireme/telemetry";
import { type Add, addCondition, flagged, measured, ownerLabels, perObject, sanitized, secondsOf } from "./series.ts";

const PHASES = ["Pending", "Succeeded", "Failed", "Unknown", "Running"];
/** Pod status reasons to export. Clients can set any reason, so a fixed list bounds cardinality. */
const REASONS = ["Evicted", "NodeAffinity", "NodeLost", "Shutdown", "UnexpectedAdmissionError"];

/** Writes kube_pod_*. */
export function podSeries(out: Exposition, pods: readonly Pod[]): void {
  const all = pods.map((pod) => ({ pod, labels: labelsOf(pod) }));
  const each = (name: string, help: string, add: (pod: Pod, labels: SampleLabels, add: Add) => void): void =>
    perObject(out, all, name, help, ({ pod, labels }, sample) => add(pod, labels, sample));

  each("kube_pod_info", "Information about a pod.", (pod, labels, add) => {
    const owner = controllerOf(pod);
    const info = {
      host_ip: pod.status?.hostIP ?? "",
      pod_ip: pod.status?.podIP ?? "",
      node: pod.spec.nodeName ?? "",
      created_by_kind: owner?.kind ?? "",
      created_by_name: owner?.name ?? "",
      priority_class: pod.spec.priorityClassName ?? "",
      host_network: flagged(pod.spec.hostNetwork === true),
    };
    add({ ...labels, ...info }, 1);
  });
  each("kube_pod_owner", "The pod's owners.", (pod, labels, add) => {
    for (const owner of ownerLabels(pod)) add({ ...labels, ...owner }, 1);
  });
  each("kube_pod_labels", "The pod, without its labels, which are unbounded.", (_pod, labels, add) => add(labels, 1));
  each("kube_pod_created", "Creation time.", (pod, labels, add) =>
    add(labels, secondsOf(pod.metadata.creationTimestamp)),
  );
  each("kube_pod_start_time", "Start time.", (pod, labels, add) => add(labels, secondsOf(pod.status?.startTime)));
  each("kube_pod_deletion_timestamp", "Deletion time.", (pod, labels, add) =>
    add(labels, secondsOf(pod.metadata.deletionTimestamp)),
  );
  each("kube_pod_status_phase", "The current phase.", (pod, labels, add) => {
    for (const phase of PHASES) add({ ...labels, phase }, pod.status?.phase === phase ? 1 : 0);
  });
  each("kube_pod_status_ready", "Whether it is ready.", (pod, labels, add) => condition(pod, labels, "Ready", add));
  each("kube_pod_status_scheduled", "Whether the pod is scheduled.", (pod, labels, add) =>
    condition(pod, labels, "PodScheduled", add),
  );
  each("kube_pod_status_reason", "Reason for the pod's status.", (pod, labels, add) => {
    for (const reason of REASONS) add({ ...labels, reason }, pod.status?.reason === reason ? 1 : 0);
  });
  containerSeries(out, all);
}

function labelsOf({ metadata }: Pod): SampleLabels {
  return { namespace: metadata.namespace ?? "", pod: metadata.name, uid: metadata.uid ?? "" };
}

function condition(pod: Pod, labels: SampleLabels, type: string, add: Add): void {
  addCondition(add, labels, findCondition(pod.status, type)?.status, "condition");
}

function containerSeries(out: Exposition, all: readonly { readonly pod: Pod; readonly labels: SampleLabels }[]): void {
  const statuses = all.flatMap(({ pod, labels }) =>
    (pod.status?.containerStatuses ?? []).map((status) => ({ status, labels: { ...labels, container: status.name } })),
  );
  const each = (
    name: string,
    help: string,
    value: (status: ContainerStatus) => number,
    more: (status: ContainerStatus) => SampleLabels | undefined = () => ({}),
  ): void =>
    perObject(out, statuses, `kube_pod_container_${name}`, help, ({ status, labels }, add) => {
      const labelled = more(status);
      if (labelled !== undefined) add({ ...labels, ...labelled }, value(status));
    });
  each(
    "info",
    "Information about a container.",
    () => 1,
    ({ image, imageID, containerID }) => ({ image, image_id: imageID, container_id: containerID ?? "" }),
  );
  each("status_ready", "Whether it is ready.", ({ ready }) => Number(ready));
  each("status_running", "Whether the container is running.", ({ state }) => Number(state?.running !== undefined));
  each("status_waiting", "Whether the container is waiting.", ({ state }) => Number(state?.waiting !== undefined));
  each("status_terminated", "Whether the container has terminated.", ({ state }) =>
    Number(state?.terminated !== undefined),
  );
  // Cardinality is bounded: the agent reports only a few dozen distinct reasons.
  each(
    "status_waiting_reason",
    "Why the container is waiting.",
    () => 1,
    ({ state }) => (state?.waiting === undefined ? undefined : { reason: state.waiting.reason ?? "" }),
  );
  each(
    "status_terminated_reason",
    "Why the container has terminated.",
    () => 1,
    ({ state }) => (state?.terminated === undefined ? undefined : { reason: state.terminated.reason ?? "" }),
  );
  each(
    "status_last_terminated_reason",
    "Why the container last terminated.",
    () => 1,
    ({ lastState }) =>
      lastState?.terminated === undefined ? undefined : { reason: lastState.terminated.reason ?? "" },
  );
  const restarts = out.family("kube_pod_container_status_restarts_total", "counter", "Restarts of the container.");
  for (const { status, labels } of statuses) restarts.add(labels, status.restartCount);
  for (const kind of ["requests", "limits"] as const) {
    const family = out.family(`kube_pod_container_resource_${kind}`, "gauge", `Its ${kind}.`);
    for (const { pod, labels } of all) {
      for (const container of pod.spec.containers) {
        for (const [resource, amount] of Object.entries(resourcesOf(container, kind))) {
          const { unit, value } = measured(resource, amount);
          const node = pod.spec.nodeName ?? "";
          family.add({ ...labels, container: container.name, node, resource: sanitized(resource), unit }, value);
        }
      }
    }
  }
}

function resourcesOf(container: Container, kind: "requests" | "limits"): Readonly<Record<string, string>> {
  return (container.resources?.[kind] ?? {}) as Readonly<Record<string, string>>;
}
