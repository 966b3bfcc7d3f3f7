import {
  DEPLOYMENTS,
  type Deployment,
  type HorizontalPodAutoscaler,
  type KubeObject,
  NODES,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Node,
  type Pod,
  type Resource,
  STATEFULSETS,
  type StatefulSet,
  controllerOf,
  groupResource,
} from "@trireme/api";
import {
  ANONYMOUS_VOLUMES,
  MAX_STANDBYS,
  MIN_STANDBYS,
  REPLICATED_CLAIM,
  STANDBYS_LABEL,
  WRITERS,
  exclusiveVolumes,
  generationOf,
  isComposeService,
  isDatabaseImage,
  replicatedClaimOf,
} from "@trireme/contracts";
import { matchesNodeSelector, untoleratedTaint } from "@trireme/scheduling";
import type { AdmissionRequest } from "../../registry/admission.ts";
import { forbidden } from "../../registry/errors.ts";
import type { AdmissionPlugin } from "../plugin.ts";

const CHECKS = new Map<string, (request: AdmissionRequest) => readonly string[]>([
  ["deployments.apps", checkWorkload],
  ["statefulsets.apps", checkStatefulSet],
  ["replicasets.apps", checkReplicaSet],
  ["horizontalpodautoscalers.autoscaling", checkAutoscaler],
]);

/** Rejects a change that would run a second pod on {@link exclusiveVolumes}. A write of `scale` is such a change too. */
export const singleWriter: AdmissionPlugin = {
  name: "SingleWriter",
  appliesTo: ({ resource, subresource }) => subresource === undefined && CHECKS.has(groupResource(resource)),
  validate: (request) => CHECKS.get(groupResource(request.resource))!(request),
};

const replicasOf = (workload: KubeObject | undefined): number =>
  (workload as Deployment | undefined)?.spec.replicas ?? 1;

/** Whether an update starts a new pod before it stops the old one. */
function surges(workload: KubeObject | undefined): boolean {
  const maxSurge = (workload as Deployment | undefined)?.spec.strategy?.rollingUpdate?.maxSurge ?? 0;
  return Number.parseInt(String(maxSurge), 10) > 0;
}

/** A manifest that is new or already unsafe gets a warning, since Kubernetes accepts it. */
function checkWorkload({ object, old, resource }: AdmissionRequest): readonly string[] {
  const { annotations, name } = object.metadata;
  const writers = annotations?.[WRITERS];
  if (writers !== undefined && writers !== "one" && writers !== "many")
    throw forbidden(resource, name, `the annotation ${WRITERS} must be "one" or "many"`);
  const isScaled = replicasOf(object) > 1;
  if (exclusiveVolumes(object).length === 0 || !(isScaled || surges(object))) return [];
  const surge = `a rolling update runs two pods on the volume ${exclusiveVolumes(object).join(", ")}, which can corrupt its data`;
  const problem = isScaled ? describeSharing(object) : ([surge, "set spec.strategy.type to Recreate"] as const);
  const isWorse = isScaled ? replicasOf(object) > replicasOf(old) : !surges(old);
  if (isWorse && (old !== undefined || writers === "one"))
    throw forbidden(resource, name, problem[0], { fix: problem[1] });
  return [problem.join("; ")];
}

/** The members of a database have a folder each. Their number is fixed, and each needs a node that supports them. */
function checkStatefulSet(request: AdmissionRequest): readonly string[] {
  const { cluster, object, old, resource } = request;
  const set = object as StatefulSet;
  const before = old as StatefulSet | undefined;
  const refuse = (message: string, fix: string) => forbidden(resource, set.metadata.name, message, { fix });
  const claim = replicatedClaimOf(set);
  if (before !== undefined && replicatedClaimOf(before) !== claim)
    throw refuse(`the annotation ${REPLICATED_CLAIM} cannot change`, "delete the StatefulSet, and create it again");
  if (claim === undefined) return checkWorkload(request);
  const standbys = Number(set.spec.selector.matchLabels?.[STANDBYS_LABEL]);
  if (!Number.isInteger(standbys) || standbys < MIN_STANDBYS || standbys > MAX_STANDBYS)
    throw refuse(`its selector has no valid label ${STANDBYS_LABEL}`, `use ${MIN_STANDBYS} to ${MAX_STANDBYS}`);
  if (![0, standbys + 1].includes(replicasOf(set)))
    throw refuse(
      `a database with ${standbys} standbys cannot be scaled`,
      "change x-trireme.standbys, and run `tri up`",
    );
  if (before !== undefined) return [];
  const count = ([...cluster.list(NODES as Resource)] as Node[]).filter((node) => fits(set, node)).length;
  // After `tri down`, a database that has lost a node starts again with the members that it has.
  if (count > standbys || (count > 1 && memberCountOf(request, claim) === standbys + 1)) return [];
  throw refuse(
    `a primary and ${standbys} standbys need ${standbys + 1} nodes, but only ${count} can run them`,
    "add a node, widen deploy.placement, or remove x-trireme.standbys",
  );
}

/** Returns the number of members that the volume of a claim has recorded. */
function memberCountOf({ cluster, object }: AdmissionRequest, claimName: string): number {
  const claim = cluster.peek(PERSISTENTVOLUMECLAIMS as Resource, object.metadata.namespace, claimName);
  const name = (claim as PersistentVolumeClaim | undefined)?.spec.volumeName;
  const volume = name && cluster.peek(PERSISTENTVOLUMES as Resource, undefined, name);
  return (volume && generationOf(volume as PersistentVolume)?.members.length) || 0;
}

/** A node that is down or cordoned counts, so that a database can be deployed again while one of its nodes is. */
function fits({ spec: { template } }: StatefulSet, node: Node): boolean {
  const lasting = node.spec?.taints?.filter(({ key }) => !key.startsWith("node.kubernetes.io/"));
  const taint = untoleratedTaint(lasting, template.spec.tolerations, ["NoSchedule", "NoExecute"]);
  return taint === undefined && matchesNodeSelector(template as Pod, node);
}

/** A Deployment would scale its ReplicaSet down again, but only after the second pod has been created. */
function checkReplicaSet(request: AdmissionRequest): readonly string[] {
  const { cluster, object } = request;
  if (replicasOf(object) < 2 || exclusiveVolumes(object).length === 0) return [];
  const owner = controllerOf(object);
  const deployment = owner && cluster.get(DEPLOYMENTS as Resource, object.metadata.namespace, owner.name);
  return replicasOf(deployment) > 1 ? [] : checkWorkload(request);
}

/** The writes of an autoscaler are rejected like any others. This reports it when the autoscaler is created. */
function checkAutoscaler({ cluster, object, old, resource }: AdmissionRequest): readonly string[] {
  const { metadata, spec } = object as HorizontalPodAutoscaler;
  const kind = ([DEPLOYMENTS, STATEFULSETS] as Resource[]).find((one) => one.kind === spec?.scaleTargetRef.kind);
  if (spec === undefined || kind === undefined || spec.maxReplicas < 2) return [];
  const target = cluster.peek(kind, metadata.namespace, spec.scaleTargetRef.name);
  if (target === undefined || exclusiveVolumes(target).length === 0) return [];
  // In a dry run, the autoscaler of a compose file still finds the workload of the previous release.
  if (metadata.annotations?.[WRITERS] === "many") return [];
  const problem = describeSharing(target);
  if (old === undefined) throw forbidden(resource, metadata.name, problem[0], { fix: problem[1] });
  return [problem.join("; ")];
}

function describeSharing(workload: KubeObject): [message: string, fix?: string] {
  const { template } = (workload as Deployment).spec;
  const annotations = template.metadata?.annotations ?? {};
  const anonymous = annotations[ANONYMOUS_VOLUMES];
  const scale = 'set "scale" in the compose file, which gives each its own';
  if (REPLICATED_CLAIM in annotations) return ["a database with standbys cannot be scaled", "remove the autoscaler"];
  if (anonymous !== undefined) return [`the replicas would share the anonymous volume ${anonymous}`, scale];
  const fix = isComposeService(workload)
    ? 'add "x-trireme: { writers: many }" to the service and apply the file'
    : `annotate the workload with ${WRITERS}=many`;
  const message = `a second pod would write the volume ${exclusiveVolumes(workload).join(", ")} too, which corrupts a database`;
  if (template.spec.containers.some(({ image }) => isDatabaseImage(image))) return [message, "keep one replica"];
  return [`${message}; if this program can share its files, ${fix}`];
}
