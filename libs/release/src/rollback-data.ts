/** The checks that stop a rollback before a service would start without its data, or with more access. */
import {
  type KubeObject,
  type PersistentVolumeClaim,
  type ProjectProblem,
  type ReleaseHoldings,
  type ReleaseMount,
  type Service,
  podSecurityViolations,
  podSpecOf,
  podTemplateOf,
} from "@trireme/api";
import { type MountPoint, type ProjectVersion, liveMounts } from "@trireme/compose";
import { VOLUME_ANNOTATIONS } from "@trireme/contracts";
import type { Revision } from "./revisions.ts";
import { ownerOf } from "./selection.ts";

type Target = Pick<Revision, "revision" | "version">;

const isWorkload = (object: KubeObject): boolean => podSpecOf(object)?.containers !== undefined;

function claimMounts(objects: readonly KubeObject[]): ReleaseMount[] {
  return liveMounts(objects.filter(isWorkload)).flatMap(({ volume, ...mount }) => {
    const claim = volume.persistentVolumeClaim?.claimName;
    return claim === undefined ? [] : { ...mount, claim };
  });
}

function claimNames(objects: readonly KubeObject[]): string[] {
  return objects.flatMap(({ kind, metadata }) => (kind === "PersistentVolumeClaim" ? metadata.name : []));
}

/**
 * Returns the target of a rollback with the classes and modes that its claims have in the `current` version. These are
 * immutable, and a volume may have moved since the target.
 */
export function withCurrentClasses(target: ProjectVersion, current: ProjectVersion): ProjectVersion {
  const claims = current.objects.filter(({ kind }) => kind === "PersistentVolumeClaim");
  const objects = target.objects.map((object) => {
    const now = claims.find(({ kind, metadata }) => kind === object.kind && metadata.name === object.metadata.name);
    if (now?.metadata.annotations?.[VOLUME_ANNOTATIONS.source] === undefined) return object;
    const old = object as PersistentVolumeClaim;
    const { spec } = now as PersistentVolumeClaim;
    if (old.spec?.volumeName ?? spec?.volumeName) return object;
    return { ...old, spec: { ...spec, resources: old.spec?.resources } } as KubeObject;
  });
  return { ...target, objects };
}

/**
 * Returns a compose file's claim with the modes and the class that it has in the cluster. A move changes them without a
 * revision, and no apply can change them back.
 */
export function withLiveStorage(claim: KubeObject, live: KubeObject): KubeObject {
  const { metadata, spec } = claim as PersistentVolumeClaim;
  if (metadata.annotations?.[VOLUME_ANNOTATIONS.source] === undefined || spec.volumeName !== undefined) return claim;
  const { accessModes, storageClassName } = (live as PersistentVolumeClaim).spec;
  const named = spec.storageClassName !== undefined && { storageClassName };
  return { ...claim, spec: { ...spec, accessModes, ...named } } as KubeObject;
}

/** Returns the reasons against a rollback that a user requests. `current` are the members of the project. */
export function rollbackProblems(current: readonly KubeObject[], target: Target): ProjectProblem[] {
  const { objects } = target.version;
  const deleted = claimNames(objects).filter((name) => !claimNames(current).includes(name));
  const missing = claimMounts(objects)
    .filter(({ claim, isReadOnly }) => !isReadOnly && deleted.includes(claim))
    .map((mount) => `${describe(mount)} would start empty, because the volume ${mount.claim} was deleted`);
  return [...recoveryProblems(holdingsBefore(current, []), target), ...dataProblems(target, missing)];
}

/**
 * Returns the holdings of a project before the release of `desired`. Only data that is older than the release counts:
 * the data of previous mounts, and imported data for a mount that had no claim.
 */
export function holdingsBefore(before: readonly KubeObject[], desired: readonly KubeObject[]): ReleaseHoldings {
  const previous = claimMounts(before);
  const unused = before.filter(({ metadata }) => metadata.annotations?.[VOLUME_ANNOTATIONS.source] === undefined);
  const free = new Set(claimNames(unused));
  for (const { claim } of previous) free.delete(claim);
  const taken = new Set(previous.map(describe));
  const imported = claimMounts(desired).filter((mount) => free.has(mount.claim) && !taken.has(describe(mount)));
  return { mounts: [...previous, ...imported], privileges: before.flatMap(privileges) };
}

/** Returns the reasons against the return from a failed release. */
export function recoveryProblems(held: ReleaseHoldings, target: Target): ProjectProblem[] {
  return [...accessProblems(held.privileges, target), ...dataProblems(target, displaced(held.mounts, target))];
}

function displaced(mounts: readonly ReleaseMount[], { version: { objects, pins } }: Target): string[] {
  const services = objects.filter(isWorkload).map(({ metadata }) => metadata.name);
  const restored = Map.groupBy(claimMounts(objects), describe);
  return mounts.flatMap((mount) => {
    const next = restored.get(describe(mount))?.[0]?.claim;
    if (mount.isReadOnly || next === mount.claim || !services.includes(mount.service)) return [];
    // Once the images were inspected, each of their VOLUMEs has a claim. A path without one was not meant to hold data.
    if (next === undefined && pins?.[mount.service] !== undefined) return [];
    const other = next === undefined ? "no volume" : `the volume ${next}`;
    return `${describe(mount)} has its data in the volume ${mount.claim}, but would get ${other}`;
  });
}

const describe = ({ service, target }: MountPoint): string => `${target} of ${service}`;

function dataProblems({ revision, version: { name } }: Target, risks: readonly string[]): ProjectProblem[] {
  const fix =
    "to keep the data, apply a compose file with the earlier settings and the present volumes;\n" +
    `\`tri rollback ${name} --to-revision ${revision} --force\` switches on purpose, and deletes nothing`;
  return [...new Set(risks)].map((message) => ({ id: "data-at-risk", message, fix }));
}

function accessProblems(held: readonly string[], { revision, version }: Target): ProjectProblem[] {
  const added = version.objects.flatMap(privileges).filter((one) => !held.includes(one));
  if (added.length === 0) return [];
  const command = `tri rollback ${version.name} --to-revision ${revision}`;
  const message = `revision ${revision} adds access to nodes or addresses: ${added.join("; ")}`;
  return [{ id: "conflict", message, fix: `review \`${command} --dry-run\`, then run it with --force instead` }];
}

function privileges(object: KubeObject): string[] {
  const spec = podSpecOf(object);
  const { annotations = {} } = podTemplateOf(object)?.metadata ?? {};
  const violations = spec ? podSecurityViolations({ level: "baseline", version: "latest" }, { annotations, spec }) : [];
  const addresses = ((object as Partial<Service>).spec?.externalIPs ?? []).map((address) => `address ${address}`);
  const reasons = [...violations.map(({ reason }) => reason), ...addresses];
  return reasons.map((reason) => `${ownerOf(object) ?? object.metadata.name}: ${reason}`);
}
