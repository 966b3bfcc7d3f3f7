/** Admission for the members of a database with standbys, and for the Endpoints that hold Patroni's state. */
import { type Endpoints, type KubeObject, PODS, type Resource } from "@trireme/api";
import {
  GENERATION,
  LAST_HOLDER,
  MAX_STANDBYS,
  MEMBER_STATUS,
  PATRONI_ROLE_LABEL,
  PRIMARY_LABELS,
  ROLE_LABEL,
  SCOPE_LABEL,
  SEED,
  controllerUser,
  holderOf,
  isPrimary,
  isStaleLock,
  lastHolderOf,
  membershipOf,
  scopeLabelOf,
  standbysNameOf,
} from "@trireme/contracts";
import type { AdmissionRequest } from "../registry/admission.ts";
import { forbidden } from "../registry/errors.ts";
import type { MemberIdentity } from "../request/user.ts";
import { type AdmissionPlugin, isCore } from "./plugin.ts";

/** It decides the generations. */
const CONTROLLER = controllerUser("persistent-volume-binder");

type Entries = Readonly<Record<string, string>> | undefined;

/**
 * Limits a member's write to the fields that Patroni reports. As in a write of a status, changes of other fields are
 * dropped. Among them are the `subsets`, which Patroni sends with each renewal of the lock.
 */
export const memberWrites: AdmissionPlugin = {
  name: "MemberWrites",
  appliesTo: ({ user }) => user.member !== undefined,
  mutate({ object, old, resource, user }) {
    // A member cannot create objects.
    const stored = old!.metadata;
    const { annotations, labels, resourceVersion = stored.resourceVersion! } = object.metadata;
    const holder = object.metadata.name === user.member!.scope ? (holderOf(object) ?? lastHolderOf(old)) : undefined;
    const written = isCore(resource, "pods")
      ? {
          annotations: withEntry(stored.annotations, MEMBER_STATUS, annotations?.[MEMBER_STATUS]),
          labels: withEntry(stored.labels, PATRONI_ROLE_LABEL, labels?.[PATRONI_ROLE_LABEL]),
        }
      : { annotations: withEntry(annotations, LAST_HOLDER, holder) };
    return { ...old, metadata: { ...stored, ...written, resourceVersion } };
  },
  validate(request) {
    const { object, resource, user } = request;
    if (isCore(resource, "endpoints") && object.metadata.name === user.member!.scope) admitLock(request, user.member!);
    return [];
  },
};

/** Admits a write that takes, renews or releases the lock, and moves the primary's label in its transaction. */
function admitLock({ cluster, object, old, resource }: AdmissionRequest, member: MemberIdentity): void {
  const { namespace, podUid, scope, workload } = member;
  const podNamed = (name: string): KubeObject | undefined => cluster.get(PODS as Resource, namespace, name);
  const own = podNamed(member.pod);
  if (own?.metadata.uid !== podUid || scopeLabelOf(own) !== scope)
    throw forbidden(resource, scope, `pod ${member.pod} is no longer a member of this generation`);
  if (isStaleLock(old!, cluster.revision))
    throw forbidden(resource, scope, "the lock is from before the restore of the cluster's state");
  if (lastHolderOf(object) !== member.pod)
    throw forbidden(resource, scope, `pod ${member.pod} can only take the lock for itself, and release its own`);
  const holder = holderOf(object);
  if (isPrimary(own) === (holder !== undefined)) return;
  // Any ordinal may have the label, also in a pod of an earlier generation.
  for (let ordinal = 0; ordinal <= MAX_STANDBYS; ordinal++) {
    const name = `${workload}-${ordinal}`;
    const pod = podNamed(name);
    if (pod === undefined || isPrimary(pod) === (name === holder)) continue;
    const labels = withEntry(pod.metadata.labels, ROLE_LABEL, name === holder ? PRIMARY_LABELS[ROLE_LABEL] : undefined);
    cluster.update(PODS as Resource, { ...pod, metadata: { ...pod.metadata, labels } });
  }
}

/**
 * Rejects changes of the keys that decide which member's data counts and which pod gets the database's traffic, and the
 * deletion of the members' password.
 */
export const memberKeys: AdmissionPlugin = {
  name: "MemberKeys",
  appliesTo: ({ resource, user }) =>
    (isCore(resource, "pods") || isCore(resource, "endpoints")) && !user.member && user.name !== CONTROLLER,
  validate({ object, old, resource }) {
    const keysOf = isCore(resource, "pods") ? keysOfPod : keysOfState;
    const before = keysOf(old);
    const [key] = Object.entries(keysOf(object)).find(([one, value]) => value !== before[one]) ?? [];
    if (key !== undefined) throw forbidden(resource, object.metadata.name, `only the cluster can set or change ${key}`);
    return [];
  },
  // A member that restarts with a new password could not stream, and commits stop once no standby does.
  validateDeletion({ cluster, object: { metadata }, resource }) {
    if (!isCore(resource, "secrets") || !metadata.name.endsWith(standbysNameOf(""))) return [];
    for (const pod of cluster.list(PODS as Resource, metadata.namespace)) {
      const { workload } = membershipOf(pod) ?? {};
      if (workload === undefined || standbysNameOf(workload) !== metadata.name || pod.metadata.deletionTimestamp)
        continue;
      throw forbidden(resource, metadata.name, `the members of ${workload} use it: run \`tri stop ${workload}\` first`);
    }
    return [];
  },
};

function keysOfPod(pod: KubeObject | undefined): Record<string, string | undefined> {
  const { annotations = {}, labels = {} } = pod?.metadata ?? {};
  return {
    [GENERATION]: annotations[GENERATION],
    [SEED]: annotations[SEED],
    [SCOPE_LABEL]: labels[SCOPE_LABEL],
    [ROLE_LABEL]: labels[ROLE_LABEL],
  };
}

function keysOfState(state: Endpoints | undefined): Record<string, string | undefined> {
  const scope = scopeLabelOf(state);
  return { [SCOPE_LABEL]: scope, "the holder of the lock": scope && lastHolderOf(state) };
}

/** Sets an entry, or removes it if `value` is undefined. */
function withEntry(entries: Entries, key: string, value: string | undefined): Record<string, string> {
  const { [key]: _, ...others } = entries ?? {};
  return value === undefined ? others : { ...others, [key]: value };
}
