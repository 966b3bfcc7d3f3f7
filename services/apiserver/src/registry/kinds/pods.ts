import { type Pod, qosClassOf, withMergedLabelKeys } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { pickDefined } from "../metadata.ts";
import { checkHostPorts } from "./host-ports.ts";
import { type Strategy, fieldAt, fieldsAt } from "./strategy.ts";

/** Maximum grace period, 68 years. A longer one could produce an invalid deletionTimestamp. */
const MAX_GRACE_SECONDS = 2 ** 31 - 1;

export const pods: Strategy<Pod> = {
  hasGeneration: true,
  fields: {
    ...fieldsAt("spec.nodeName", "spec.restartPolicy", "spec.schedulerName", "spec.serviceAccountName"),
    ...fieldsAt("status.phase", "status.podIP", "status.nominatedNodeName"),
    "spec.hostNetwork": fieldAt("spec.hostNetwork", "false"),
    "status.podIPs": fieldAt("status.podIP"),
  },
  prepareForCreate: (pod) => ({ ...withMergedLabelKeys(pod), status: { phase: "Pending", qosClass: qosClassOf(pod) } }),
  scope: withPodScope,
  statusResets: "ownerReferences",
  beforeWrite: checkHostPorts(["spec"]),
  gracePeriod,
};

/** Ephemeral containers and resources change only through their subresources, which preserve the rest of the pod. */
function withPodScope(incoming: Pod, current: Pod, subresource: string | undefined): Pod {
  const changed = subresource === "resize" ? resized(current, incoming) : incoming;
  const [base, source] = subresource === "ephemeralcontainers" ? [current, incoming] : [changed, current];
  const { ephemeralContainers: _, ...spec } = base.spec;
  const kept = source.spec.ephemeralContainers;
  const { managedFields } = incoming.metadata;
  const metadata = managedFields === undefined ? base.metadata : { ...base.metadata, managedFields };
  return { ...base, metadata, spec: { ...spec, ...(kept === undefined ? {} : { ephemeralContainers: kept }) } };
}

/** Takes the containers' resources and resize policies from `incoming`. Validation rejects other container names. */
function resized(current: Pod, incoming: Pod): Pod {
  const spec = { ...current.spec };
  for (const list of ["containers", "initContainers"] as const) {
    if (spec[list] === undefined && incoming.spec[list] === undefined) continue;
    spec[list] = (incoming.spec[list] ?? []).map((container) => {
      const before = current.spec[list]?.find(({ name }) => name === container.name);
      const { resources: _r, resizePolicy: _p, ...rest } = before ?? container;
      return { ...rest, ...pickDefined(container, ["resources", "resizePolicy"]) };
    });
  }
  return { ...current, spec };
}

/**
 * Returns the grace period in seconds. Only scheduled, non-terminal pods have one: the agent stops their containers and
 * then deletes the pod with a grace period of 0.
 */
function gracePeriod(pod: Pod, requested: number | undefined): number {
  const isOver = pod.status?.phase === "Succeeded" || pod.status?.phase === "Failed";
  if ((pod.spec?.nodeName ?? "") === "" || isOver) return 0;
  const grace = requested ?? Number(pod.spec?.terminationGracePeriodSeconds ?? 30);
  if (!Number.isInteger(grace)) throw new TriremeError("BadRequest", "gracePeriodSeconds must be an integer");
  // As in Kubernetes, a negative grace period is treated as one second.
  return grace < 0 ? 1 : Math.min(grace, MAX_GRACE_SECONDS);
}
