import { type Job, type KubeObject, POD_TEMPLATE_HASH, type Pod, controllerOf } from "@trireme/api";
import { PART_OF_LABEL } from "@trireme/contracts";

/** A Deployment, StatefulSet, DaemonSet, CronJob or Job, or a pod without one of them. */
export interface Workload {
  readonly object: KubeObject;
  readonly pods: readonly Pod[];
  /** The runs of a CronJob. */
  readonly jobs: readonly Job[];
}

/** The workloads of a compose project, a helm release or one `part-of` label. Any other workload is an application. */
export interface Application {
  readonly namespace: string;
  readonly name: string;
  readonly workloads: readonly Workload[];
}

export const HELM_RELEASE = "meta.helm.sh/release-name";
const INSTANCE_LABEL = "app.kubernetes.io/instance";

/** Returns the name of the application that an object is labelled with. */
export function applicationNameOf({ labels, annotations }: KubeObject["metadata"]): string | undefined {
  // Unlike a label, an annotation can hold any text.
  const [release] = /^[a-z\d.-]{1,63}$/.exec(annotations?.[HELM_RELEASE] ?? "") ?? [];
  return release || labels?.[PART_OF_LABEL] || labels?.[INSTANCE_LABEL] || undefined;
}

/** Groups workloads and pods, which must have their `kind`, into applications. Their workloads are sorted by name. */
export function applicationsOf(objects: readonly KubeObject[]): Application[] {
  const known = new Set(objects.map(keyOf));
  const owned = Map.groupBy(objects, (object) => {
    const owner = ownerOf(object);
    const key = owner && `${object.metadata.namespace}/${owner.kind}/${owner.name}`;
    // A workload of an operator, or a pod of an unknown kind of controller, stands for itself.
    return key !== undefined && known.has(key) ? key : undefined;
  });
  const workloads = (owned.get(undefined) ?? [])
    // The pods of a deleted workload take a moment to end.
    .filter((object) => object.kind !== "Pod" || !object.metadata.deletionTimestamp || !controllerOf(object))
    .toSorted((a, b) => (keyOfName(a) < keyOfName(b) ? -1 : 1))
    .map((object): Workload => {
      const children = owned.get(keyOf(object)) ?? [];
      const jobs = children.filter(({ kind }) => kind === "Job") as Job[];
      const all = [object, ...children, ...jobs.flatMap((job) => owned.get(keyOf(job)) ?? [])];
      return { object, pods: all.filter(({ kind }) => kind === "Pod") as Pod[], jobs };
    });
  const groups = Map.groupBy(workloads, (one) => `${one.object.metadata.namespace}/${nameOf(one)}`);
  return [...groups.values()].map((group) => {
    return { namespace: group[0]!.object.metadata.namespace ?? "", name: nameOf(group[0]!), workloads: group };
  });
}

const keyOf = ({ kind, metadata }: KubeObject): string => `${metadata.namespace}/${kind}/${metadata.name}`;
const keyOfName = ({ kind, metadata }: KubeObject): string => `${metadata.name} ${kind}`;

function nameOf({ object }: Workload): string {
  const owner = object.kind === "Pod" ? ownerOf(object) : undefined;
  // Unlike the name of an object, that in a reference can hold any text.
  const [ownerName] = /^[a-z\d.-]{1,253}$/.exec(owner?.name ?? "") ?? [];
  return applicationNameOf(object.metadata) ?? ownerName ?? object.metadata.name;
}

/** Returns the controller of an object. The Deployment of a pod follows from its ReplicaSet's name. */
function ownerOf(object: KubeObject): { kind: string; name: string } | undefined {
  const owner = controllerOf(object);
  const suffix = `-${object.metadata.labels?.[POD_TEMPLATE_HASH]}`;
  const isDeployed = owner?.kind === "ReplicaSet" && owner.name.endsWith(suffix);
  return isDeployed ? { kind: "Deployment", name: owner.name.slice(0, -suffix.length) } : owner;
}
