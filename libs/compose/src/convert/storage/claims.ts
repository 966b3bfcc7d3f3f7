/** The claims of a project. Annotations record what each one holds, so that a later conversion finds it again. */
import { HOSTNAME_LABEL, type PersistentVolumeClaim } from "@trireme/api";
import { BACKUP_EXCLUDED, PART_OF_LABEL, VOLUME_ANNOTATIONS, VOLUME_GROUP_LABEL } from "@trireme/contracts";
import type { ProjectVolume } from "../../conversion.ts";
import { checksum, dnsLabel } from "../../names.ts";
import type { Value } from "../../value.ts";
import { type Claim, type Context, type Draft, quantityOf } from "../context.ts";
import { type ExistingClaim, type MountPoint, formatMount, isReplacedBy } from "../existing.ts";
import { isExternal, objectName } from "../stored-files.ts";
import { accessModesOf, checkClass, checkSpread, isEverywhere, isShareable } from "./classes.ts";
import { maxLossOf } from "./max-loss.ts";
import { nfsVolumeSpec } from "./nfs.ts";

const DEFAULT_SIZE = "10Gi";

interface ClaimRequest extends Omit<Claim, "name" | "mounts" | "existing"> {
  /** The mounts that name this source in the file. */
  readonly wanted: readonly MountPoint[];
  /** Names for a new claim, best first. */
  readonly names: readonly string[];
  readonly existing: ExistingClaim | undefined;
}

/** Returns the claim for a source: one that is in use already, the existing one, or a new one. */
export function claimFor(context: Context, { existing: own, names, wanted, ...request }: ClaimRequest): Claim {
  const { claims, storage } = context;
  const known = [...claims.values()].find(({ sources }) => sources[0] === request.sources[0]);
  if (known !== undefined) return known;
  const free = context.existing.filter(({ name }) => !claims.has(name));
  // After a renewal, the old claim of an anonymous volume has its source, but no mount.
  const precedes = ({ mounts, sources: [source] }: ExistingClaim, mount: MountPoint): boolean =>
    (source === request.sources[0] && source!.startsWith("anonymous:")) ||
    mounts.some((old) => isReplacedBy(context, old, mount));
  const reused = free.find(
    (one) =>
      storage?.reuse?.includes(one.name) &&
      (one.folder ?? one.nfs) === undefined &&
      wanted.some((mount) => precedes(one, mount)),
  );
  // `tri volume import` creates a claim before the first apply.
  const imported = free.find(({ isImported, name }) => isImported && name === names[0] && request.holdsData);
  const existing = reused ?? free.find((one) => one === own) ?? (request.nfs ? undefined : imported);
  // The users of the namespace can write the annotation with the folder, so its path must never reach a new claim.
  if (existing === undefined && own?.folder !== undefined) {
    const fix = `delete the volume, which keeps the folder: \`tri delete volume ${own.name} -p ${context.project.name}\``;
    request.definition.fail(`the volume ${own.name} is recorded for two different mounts`, fix, "data");
  }
  const claim: Claim = {
    ...request,
    ...(existing && !existing.folder && { folder: undefined, checksum: undefined }),
    ...(existing && !existing.nfs && { nfs: undefined }),
    name: existing?.name ?? freeName(context, names, request.definition),
    existing,
    mounts: [],
  };
  claims.set(claim.name, claim);
  return claim;
}

function freeName({ claims, existing, project }: Context, names: readonly string[], definition: Value): string {
  const others = project.root.entries("volumes").filter(([, one]) => one !== definition);
  const taken = new Set([
    ...claims.keys(),
    ...existing.map(({ name }) => name),
    ...others.map(([key, one]) => objectName(key, one)),
  ]);
  const numbered = Array.from({ length: taken.size + 1 }, (_, i) => dnsLabel(`${names[0]}-${i + 2}`));
  return [...names, ...numbered].find((name) => !taken.has(name))!;
}

/** Returns the name of the claim for a mount, such as `db-data`. */
export function nameFor({ service, target }: MountPoint): string {
  const last = target.split("/").findLast((part) => part !== "" && dnsLabel(part) !== service);
  return dnsLabel(`${service}-${last?.replace(/^\.+/, "") ?? "data"}`);
}

/** Describes a claim for the report. */
export function describeClaim(claim: Claim): string {
  return `volume ${claim.name} (${claimSpec(claim).resources?.requests?.["storage"]})`;
}

export function claimSpec(
  { definition, existing, folder, name, nfs }: Claim,
  project = "",
): PersistentVolumeClaim["spec"] {
  const size = definition.given("x-trireme.size");
  const storageClassName = (folder ?? nfs) ? "" : definition.given("x-trireme.storage_class")?.text;
  return {
    accessModes: ["ReadWriteOnce"],
    ...(storageClassName !== undefined && { storageClassName }),
    ...(folder && { volumeName: `${project}.${name}.${checksum([folder.node, folder.path])}` }),
    ...(nfs && { volumeName: `${project}.${name}.nfs-${checksum(nfs.address)}` }),
    resources: { requests: { storage: size ? quantityOf(size) : (existing?.size ?? DEFAULT_SIZE) } },
  };
}

/** Whether a project or a volume has `x-trireme.backup: false`. */
function optsOut(owner: Value): boolean {
  const backup = owner.given("x-trireme.backup");
  return backup?.type === "scalar" && !backup.boolean();
}

function keepsFiles({ services }: Context, { mounts }: Claim): boolean {
  return [...services.values()].some(
    ({ pod, source }) => source.isTrue("x-trireme.keep_files") && mounts.some(({ service }) => service === pod.name),
  );
}

/** Adds the objects of all claims, once their mounts are known. */
export function addClaims(context: Context): ProjectVolume[] {
  const groups = context.isPortable ? [] : volumeGroups(context).filter(needsAffinity);
  return [...context.claims.values()].map((claim) => {
    const { definition, existing, folder, holdsData, name, nfs, origin, sources } = claim;
    const project = context.project.name;
    checkClass(context, claim);
    checkSpread(context, claim);
    const mounts = claim.mounts.map(({ service, target }) => ({ service, target }));
    // Keep the recorded spellings, so that an apply from another machine changes nothing.
    const isSame = existing?.sources.some((one) => sources.includes(one)) && existing.folder?.path === folder?.path;
    const group = groups.find(({ claims }) => claims.includes(name));
    const annotations = {
      ...claim.annotations,
      ...([context.project.root, definition].some(optsOut) && { [BACKUP_EXCLUDED]: "true" }),
      ...maxLossOf(context, claim),
      [VOLUME_ANNOTATIONS.source]: (isSame ? existing!.sources : sources).join("\n"),
      ...(holdsData && { [VOLUME_ANNOTATIONS.mounts]: [...new Set(mounts.map(formatMount))].toSorted().join("\n") }),
      ...(group && { [VOLUME_ANNOTATIONS.group]: group.claims.join("\n") }),
      ...(folder && { [VOLUME_ANNOTATIONS.folder]: folder.path }),
      ...(folder?.node !== undefined && { [VOLUME_ANNOTATIONS.node]: folder.node }),
      ...(nfs && { [VOLUME_ANNOTATIONS.nfs]: nfs.address }),
      ...(!context.isPortable && isShareable(context, claim) && { [VOLUME_ANNOTATIONS.shareable]: "true" }),
      ...(claim.checksum !== undefined && { [VOLUME_ANNOTATIONS.checksum]: claim.checksum }),
    };
    const spec = { ...claimSpec(claim, project), accessModes: accessModesOf(context, claim) };
    const volume = nfs && {
      metadata: { name: spec.volumeName!, labels: { [PART_OF_LABEL]: project } },
      spec: nfsVolumeSpec(nfs, { metadata: { name, namespace: project }, spec }),
    };
    if (volume && context.isPortable)
      context.add("PersistentVolume", volume.metadata.name, { source: definition }, { spec: volume.spec });
    if (!isExternal(definition) || folder?.isBorrowed) {
      context.add("PersistentVolumeClaim", name, { source: definition }, { annotations, spec });
    }
    return {
      claim: name,
      mounts,
      isReadOnly: claim.isLent ? claim.mounts.every(({ isReadOnly }) => isReadOnly) : claim.isReadOnly,
      origin: (folder ?? nfs) ? undefined : origin,
      ...(volume && { nfs: volume }),
      ...(folder && { folder: { ...folder, isNew: existing === undefined } }),
      ...(claim.difference !== undefined && { difference: claim.difference }),
      ...(keepsFiles(context, claim) && { keepsFiles: true }),
      place: definition.origin.keyPlace,
    };
  });
}

/** Pods that are connected by claims which attach to one node. */
interface VolumeGroup {
  readonly pods: readonly Draft[];
  /** Sorted. */
  readonly claims: readonly string[];
}

function volumeGroups(context: Context): VolumeGroup[] {
  const claimsOf = ({ spec }: Draft): string[] =>
    (spec.volumes ?? [])
      .flatMap((one) => one.persistentVolumeClaim?.claimName ?? [])
      .filter((name) => !isEverywhere(context, context.claims.get(name)!));
  const groups: VolumeGroup[] = [];
  const left = new Set(context.owners.map(({ pod }) => pod).filter((pod) => claimsOf(pod).length > 0));
  for (const first of left) {
    const group = new Set([first]);
    for (const pod of group) {
      left.delete(pod);
      for (const other of left) if (claimsOf(other).some((claim) => claimsOf(pod).includes(claim))) group.add(other);
    }
    groups.push({ pods: [...group], claims: [...new Set([...group].flatMap(claimsOf))].toSorted() });
  }
  return groups;
}

/** Trireme's scheduler keeps the pods of a single claim together, and the claims of a single pod. */
const needsAffinity = ({ claims, pods }: VolumeGroup): boolean => pods.length > 1 && claims.length > 1;

/** Adds pod affinity between pods that share claims, because a claim attaches to one node. */
export function colocate(context: Context, isReplicated: (pod: Draft) => boolean): void {
  for (const group of volumeGroups(context)) {
    const { claims, pods } = group;
    if (!(context.isPortable ? pods.length > 1 || isReplicated(pods[0]!) : needsAffinity(group))) continue;
    const matchLabels = { [VOLUME_GROUP_LABEL]: claims[0]! };
    const term = { labelSelector: { matchLabels }, topologyKey: HOSTNAME_LABEL };
    for (const { labels, spec } of pods) {
      Object.assign(labels, matchLabels);
      (spec.affinity ??= {}).podAffinity = { requiredDuringSchedulingIgnoredDuringExecution: [term] };
    }
  }
}
