/**
 * A database with standbys has one claim and one volume. Each member mounts the volume's folder on its own node, and
 * only the folder of the volume's node, its home, counts. The controllers' DESIGN.md describes the mechanism.
 */
import {
  type Endpoints,
  type KubeObject,
  LAST_HOLDER,
  type PersistentVolume,
  type Pod,
  REPLICATED_CLAIM,
  ROLE_LABEL,
  SCOPE_LABEL,
  type Service,
  type StatefulSet,
  jsonEqual,
} from "@trireme/api";
import { isComposeService } from "../compose/marker.ts";
import { recordOf, withCopies } from "./record.ts";

export const MIN_STANDBYS = 2;
export const MAX_STANDBYS = 4;

/** The place of an ordinal. A folder with another token is never served to it. */
export interface MemberPlace {
  readonly node: string;
  readonly token: string;
  /** Whether the member has led or streamed. */
  readonly hasCopy?: true;
}

/** One life of Patroni on a volume. */
export interface Generation {
  /** Random, so that a restore of the cluster's state cannot repeat it. */
  readonly id: string;
  /** The StatefulSet, in the namespace of the volume's claim. */
  readonly workload: string;
  /** By ordinal. Null while the ordinal has no node. */
  readonly members: readonly (MemberPlace | null)[];
  /** `Starting` until the first leader. No member starts while it is `Ending`. */
  readonly phase: "Starting" | "Running" | "Ending";
}

export function generationOf(volume: PersistentVolume): Generation | undefined {
  const stored = recordOf(volume).copies?.standbys;
  return stored && { ...stored, members: stored.members.map((place) => (place.node ? (place as MemberPlace) : null)) };
}

export function withGeneration(volume: PersistentVolume, generation: Generation): PersistentVolume {
  return withCopies(volume, { standbys: { ...generation, members: generation.members.map((place) => place ?? {}) } });
}

export function placeOn(generation: Generation | undefined, node: string): MemberPlace | undefined {
  return generation?.members.find((place) => place?.node === node) ?? undefined;
}

/** Returns the claim that the pods of a StatefulSet replicate, or undefined if it has no standbys. */
export function replicatedClaimOf({ spec }: StatefulSet): string | undefined {
  return spec.template?.metadata?.annotations?.[REPLICATED_CLAIM];
}

/** Returns the ordinal in the name of a pod of this StatefulSet, or undefined for any other name. */
export function ordinalOf(workload: string, pod: string | undefined): number | undefined {
  const [, name, ordinal] = /^(.*)-(0|[1-9]\d*)$/.exec(pod ?? "") ?? [];
  return name === workload ? Number(ordinal) : undefined;
}

export interface Membership {
  readonly workload: string;
  readonly ordinal: number;
  readonly claim: string;
}

/** Returns undefined unless a StatefulSet controls the pod. A copy of its template, as of `tri run`, is no member. */
export function membershipOf({ metadata }: Pick<Pod, "metadata">): Membership | undefined {
  const claim = metadata.annotations?.[REPLICATED_CLAIM];
  const owner = metadata.ownerReferences?.find(({ controller }) => controller);
  if (claim === undefined || owner?.kind !== "StatefulSet") return undefined;
  const ordinal = ordinalOf(owner.name, metadata.name);
  return ordinal === undefined ? undefined : { workload: owner.name, ordinal, claim };
}

export const isMember = (pod: Pick<Pod, "metadata">): boolean => membershipOf(pod) !== undefined;

/** A member of a database keeps Kubernetes' delays, so that a primary that keeps crashing loses its lock to a standby. */
export const hasDockerBackoff = (pod: Pod): boolean => isComposeService(pod) && !isMember(pod);

/** Returns Patroni's scope, which is also the name of the lock. It fits into a label's 63 characters. */
export function scopeOf({ workload, id }: Pick<Generation, "workload" | "id">): string {
  return `${workload.slice(0, 62 - id.length)}-${id}`;
}

/** Returns the names of the Endpoints that hold Patroni's state. The first is the lock. */
export function stateNamesOf(scope: string): string[] {
  return ["", "-config", "-sync", "-failover"].map((suffix) => scope + suffix);
}

/** Returns the names of the Endpoints that instruct the members: the shared settings, and a request for a failover. */
export const instructionNamesOf = (scope: string): string[] => [`${scope}-config`, `${scope}-failover`];

/** Returns the labels of all these Endpoints and of the members' pods. Patroni lists both by them. */
export const scopeLabels = (scope: string): Record<string, string> => ({ [SCOPE_LABEL]: scope });

/** Returns the name of the pod that holds the lock. Patroni erases it when it releases the lock. */
export function holderOf(lock: Pick<Endpoints, "metadata"> | undefined): string | undefined {
  return lock?.metadata.annotations?.["leader"] || undefined;
}

/** Returns the name of the pod that holds the lock or held it last, or undefined if there has been no leader. */
export function lastHolderOf(lock: Pick<Endpoints, "metadata"> | undefined): string | undefined {
  return holderOf(lock) ?? lock?.metadata.annotations?.[LAST_HOLDER];
}

/** Returns the scope of a member's pod, or of the Endpoints with Patroni's state. Undefined for other objects. */
export const scopeLabelOf = (object: KubeObject | undefined): string | undefined =>
  object?.metadata.labels?.[SCOPE_LABEL];

/** The Service of a database selects these, besides the labels of its workload. */
export const PRIMARY_LABELS = { [ROLE_LABEL]: "primary" } as const;

export const isPrimary = ({ metadata }: KubeObject): boolean =>
  metadata.labels?.[ROLE_LABEL] === PRIMARY_LABELS[ROLE_LABEL];

export const selectsPrimary = ({ spec }: Service): boolean =>
  spec.selector?.[ROLE_LABEL] === PRIMARY_LABELS[ROLE_LABEL];

/** The group of a member's token, for audit policies. It has no permissions. */
export const MEMBERS_GROUP = "system:trireme:members";

/** The annotation of its pod in which Patroni reports a member's state and its position in the WAL. */
export const MEMBER_STATUS = "status";

/** Whether an update of a pod has changed only {@link MEMBER_STATUS}, as each loop of Patroni does under load. */
export function isMemberHeartbeat(object: KubeObject, old: KubeObject | undefined): boolean {
  const reportOf = ({ metadata }: KubeObject): string | undefined => metadata.annotations?.[MEMBER_STATUS];
  if (old === undefined || scopeLabelOf(old) === undefined || reportOf(old) === reportOf(object)) return false;
  const rest = (pod: KubeObject): unknown => {
    const annotations = { ...pod.metadata.annotations, [MEMBER_STATUS]: "" };
    return { ...pod, metadata: { ...pod.metadata, annotations, managedFields: [], resourceVersion: "" } };
  };
  return jsonEqual(rest(old), rest(object));
}
