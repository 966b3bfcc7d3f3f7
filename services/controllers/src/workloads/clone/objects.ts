/** The objects of a copy, derived from those of its project. Pure. */
import {
  ADMITS_PUBLISHED,
  type KubeObject,
  type Namespace,
  type NetworkPolicy,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type ProjectCloneVolume,
  type PushedImageSpec,
  SELECTED_NODE,
  type Secret,
  type Service,
  labelSelectorMatches,
  podSpecOf,
  podTemplateOf,
} from "@trireme/api";
import { isRecord, parseJson } from "@trireme/base";
import { type ProjectVersion, isPin } from "@trireme/compose";
import {
  COPY_MARK,
  COPY_RESTORING,
  type CopyMark,
  ENFORCE_LABEL,
  ISOLATION_POLICY,
  PART_OF_LABEL,
  READ_ONLY_FOLDER,
  SECRET_LABEL,
  VOLUME_ANNOTATIONS,
  adaptedToCopy,
  confined,
  heldImageName,
  isPinnedImageName,
  isPublicService,
  isRestriction,
  ownAnnotations,
  projectOfImage,
  sharedFolderName,
} from "@trireme/contracts";
import { idOf } from "@trireme/release";

const NAMESPACE_NAME = "kubernetes.io/metadata.name";

const pick = (all: Readonly<Record<string, string>> = {}, isKept: (key: string) => boolean): Record<string, string> =>
  Object.fromEntries(Object.entries(all).filter(([key]) => isKept(key)));

/** Returns the annotations that a copy takes over from the Namespace or a claim of its project. */
function copiedFrom(kind: "Namespace" | "PersistentVolumeClaim", { metadata }: KubeObject): Record<string, string> {
  const keys = ownAnnotations(({ clone = "drops", kinds }) => clone !== "drops" && kinds.includes(kind));
  return pick(metadata.annotations, (key) => keys.includes(key));
}

/** `level` is the Pod Security level that the project enforces. */
export function namespaceFor(mark: CopyMark, source: Namespace, level: string): Namespace {
  const { labels } = source.metadata;
  return {
    metadata: {
      name: mark.name,
      labels: {
        ...pick(labels, (key) => key.startsWith("pod-security.kubernetes.io/")),
        // The policies of other projects trust the labels of pods only in privileged namespaces.
        [ENFORCE_LABEL]: level === "restricted" ? level : "baseline",
      },
      annotations: {
        ...copiedFrom("Namespace", source),
        [COPY_MARK]: JSON.stringify(mark),
        [COPY_RESTORING]: "true",
      },
    },
  };
}

/** Returns undefined if the copy may connect to all, and admits what its project admits. */
export function isolationPolicy({ allow, verify }: CopyMark): NetworkPolicy | undefined {
  const dns = {
    namespaceSelector: { matchLabels: { [NAMESPACE_NAME]: "kube-system" } },
    podSelector: { matchLabels: { "k8s-app": "kube-dns" } },
  };
  const ports = ["UDP", "TCP"].map((protocol) => ({ protocol, port: 53 }));
  const own = [{ podSelector: {} }];
  const limitsEgress = !allow.includes("egress");
  const spec = {
    podSelector: {},
    policyTypes: [...(verify ? ["Ingress"] : []), ...(limitsEgress ? ["Egress"] : [])],
    ...(verify && { ingress: [{ from: own }] }),
    ...(limitsEgress && { egress: [{ to: own }, { to: [dns], ports }] }),
  };
  return verify || limitsEgress ? { metadata: { name: ISOLATION_POLICY }, spec } : undefined;
}

/** Returns an object of the project for the copy's namespace, without its identity, owners and status. */
export function moved<T extends KubeObject>(mark: CopyMark, object: T): T {
  const { name, labels, annotations } = object.metadata;
  const copy = { ...object, status: undefined, metadata: { name, namespace: mark.name, labels, annotations } };
  return renamed(mark, copy as T);
}

/** Replaces the project's name in labels and selectors, and in the names of its pushed images. */
function renamed<T>({ source, name }: CopyMark, value: T): T {
  const namesProject = (label: unknown): boolean => label === PART_OF_LABEL || label === NAMESPACE_NAME;
  const json = JSON.stringify(value, (key, one: unknown) => {
    if (isRecord(one) && namesProject(one["key"]) && Array.isArray(one["values"]))
      return { ...one, values: one["values"].map((item: unknown) => (item === source ? name : item)) };
    if (typeof one !== "string") return one;
    if (namesProject(key) && one === source) return name;
    const isImage = (key === "image" || key === "reference") && projectOfImage(one) === source;
    return isImage ? name + one.slice(source.length) : one;
  });
  return parseJson(json) as T;
}

/** Returns the version of a copy with these volumes, and what its services lose. */
export function versionFor(
  mark: CopyMark,
  version: ProjectVersion,
  volumes: readonly ProjectCloneVolume[],
): { version: ProjectVersion; notes: string[] } {
  const originals = version.objects.map((one) => moved(mark, one));
  mountFilesFromVolumes(originals, volumes);
  const { objects, notes } = adaptedToCopy(mark, originals);
  return { version: { ...renamed(mark, { ...version, objects: [] }), name: mark.name, objects }, notes };
}

/** The node restores a single file into the copy's volume, under its name. A file without a backup is not mounted. */
function mountFilesFromVolumes(objects: readonly KubeObject[], volumes: readonly ProjectCloneVolume[]): void {
  const files = new Map<string | undefined, string | undefined>();
  for (const { kind, metadata } of objects) {
    const { [VOLUME_ANNOTATIONS.folder]: path, [VOLUME_ANNOTATIONS.source]: source } = metadata.annotations ?? {};
    const { node, snapshot } = volumes.find(({ name }) => name === metadata.name) ?? {};
    if (kind === "PersistentVolumeClaim" && node && path && source?.startsWith("file:"))
      files.set(metadata.name, snapshot && path.split("/").at(-1));
  }
  for (const { containers, initContainers = [], volumes: own = [] } of objects.flatMap((one) => podSpecOf(one) ?? [])) {
    const claims = new Map(own.map(({ name, persistentVolumeClaim }) => [name, persistentVolumeClaim?.claimName]));
    for (const container of [...initContainers, ...containers])
      container.volumeMounts &&= container.volumeMounts.flatMap((mount) => {
        const subPath = files.get(claims.get(mount.name));
        return subPath ? { ...mount, subPath } : files.has(claims.get(mount.name)) ? [] : mount;
      });
  }
}

/**
 * Gives a version the policies that its project has now, which its owner may have written or tightened by hand. Returns
 * those that are not a part of it as `others`. Policies add up, so the version keeps its own only for unguarded pods.
 */
export function withPolicies(
  version: ProjectVersion,
  live: readonly NetworkPolicy[],
): { version: ProjectVersion; others: NetworkPolicy[] } {
  const pods = version.objects.filter(podSpecOf).map((one) => podTemplateOf(one)!.metadata?.labels ?? {});
  const selected = ({ spec }: NetworkPolicy) => pods.filter((one) => labelSelectorMatches(spec.podSelector ?? {}, one));
  const guarded = new Set(live.filter(({ spec }) => spec.policyTypes?.includes("Ingress")).flatMap(selected));
  const others = new Map(live.map((one) => [one.metadata.name, one]));
  const objects = version.objects.flatMap((object) => {
    if (object.kind !== "NetworkPolicy") return object;
    const present = others.get(object.metadata.name);
    others.delete(object.metadata.name);
    if (present) return { ...object, spec: present.spec };
    return selected(object as NetworkPolicy).some((one) => guarded.has(one)) ? [] : object;
  });
  // With the labels of a member, the copy's release would prune it.
  const unlabelled = [...others.values()].map((one) => ({ ...one, metadata: { ...one.metadata, labels: {} } }));
  return { version: { ...version, objects }, others: unlabelled };
}

/**
 * Closes the Services, Ingresses and policies of a version as far as those among `live` are closed. The owner may have
 * restricted them by hand, or in a later revision.
 */
export function withRestrictions(version: ProjectVersion, live: readonly KubeObject[]): ProjectVersion {
  const byId = new Map(live.map((one) => [idOf(one), one]));
  const objects = version.objects.map((object): KubeObject => {
    const present = byId.get(idOf(object));
    if (present === undefined) return object;
    const { kind, metadata, spec } = object as Service;
    if (kind === "Service") {
      const closes = isPublicService(object as Service) && !isPublicService(present as Service);
      return closes ? ({ ...object, spec: { ...spec, type: "ClusterIP" } } as Service) : object;
    }
    const now = present.metadata.annotations ?? {};
    const annotations = {
      ...pick(metadata.annotations, (key) => key !== ADMITS_PUBLISHED || now[key] === "true"),
      ...pick(now, (key) => isRestriction(key, now[key]!)),
    };
    return { ...object, metadata: { ...metadata, annotations } };
  });
  return { ...version, objects };
}

/** Returns an empty claim on `node`, or without one the claim for a shared folder. */
export function claimFor(
  mark: CopyMark,
  source: PersistentVolumeClaim,
  node: string | undefined,
): PersistentVolumeClaim {
  const { metadata, spec } = moved(mark, source);
  const annotations = copiedFrom("PersistentVolumeClaim", source);
  const claim = {
    metadata: { ...metadata, annotations: { ...annotations, ...(node && { [SELECTED_NODE]: node }) } },
    spec: { resources: spec.resources, ...(!node && { volumeName: sharedFolderName(mark, metadata.name) }) },
  };
  return confined(mark, "PersistentVolumeClaim", claim) as PersistentVolumeClaim;
}

/** Nodes mount this volume read-only for every pod, and never delete its folder. */
export function sharedFolderFor(mark: CopyMark, claim: string, { metadata, spec }: PersistentVolume): PersistentVolume {
  return {
    metadata: {
      name: sharedFolderName(mark, claim),
      labels: renamed(mark, metadata.labels ?? {}),
      annotations: { [READ_ONLY_FOLDER]: "true" },
    },
    spec: {
      ...spec,
      accessModes: ["ReadWriteOnce"],
      claimRef: { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace: mark.name, name: claim },
      persistentVolumeReclaimPolicy: "Retain",
    },
  };
}

/** Returns the keys and the strings in a value, except for those below the key `skipped`. */
function stringsIn(value: unknown, skipped?: string): Set<unknown> {
  const found = new Set<unknown>();
  JSON.stringify(value, (key, one: unknown) => (key === skipped ? undefined : (found.add(key).add(one), one)));
  return found;
}

/**
 * Returns those of a project's Secrets or ConfigMaps that a version needs but does not contain. The keys of the
 * project's certificates and its tokens stay behind.
 */
export function neededBy<T extends KubeObject>(version: ProjectVersion, kind: string, all: readonly T[]): T[] {
  const contained = new Set(version.objects.map(idOf));
  const named = stringsIn(version.objects, "tls");
  return all.filter((object) => {
    const { metadata, type = "" } = object as KubeObject as Secret;
    if (contained.has(`${kind}/${metadata.name}`) || type === "kubernetes.io/service-account-token") return false;
    const isStored = metadata.labels?.[SECRET_LABEL] !== undefined || type.startsWith("kubernetes.io/docker");
    return isStored || named.has(metadata.name);
  });
}

/** Returns the pushed images of a copy: the project's tags and the version's pins. */
export function imagesFor(mark: CopyMark, version: ProjectVersion, all: readonly PushedImageSpec[]): PushedImageSpec[] {
  const references = Object.values(version.pins ?? {}).filter(isPin);
  const named = new Set([...stringsIn(version), ...references.map((pin) => heldImageName(mark.source, pin.reference))]);
  return all
    .filter(({ image, kept }) => projectOfImage(image) === mark.source && kept === undefined)
    .filter(({ image }) => !isPinnedImageName(image) || named.has(image))
    .map(({ image, digest }) => ({ image: mark.name + image.slice(mark.source.length), digest }));
}
