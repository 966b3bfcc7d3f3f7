/** The checks that stop a rollback before a service would start without its data. Pure. */
import type { KubeObject } from "@trireme/api";
import { type MountPoint, isSameMount, liveMounts } from "@trireme/compose";
import { VOLUME_ANNOTATIONS } from "@trireme/extensions";
import { CliError } from "../../errors/problem.ts";
import type { Change } from "../../manifests/apply.ts";
import { podSpecOf } from "../../volumes/mounts.ts";
import type { Revision } from "./history.ts";

interface ClaimMount extends MountPoint {
  readonly claim: string;
  readonly isReadOnly: boolean;
}

type Target = Pick<Revision, "revision" | "application">;

const isWorkload = (object: KubeObject): boolean => podSpecOf(object)?.containers !== undefined;

function claimMounts(objects: readonly KubeObject[]): ClaimMount[] {
  return liveMounts(objects.filter(isWorkload)).flatMap(({ volume, ...mount }) => {
    const claim = volume.persistentVolumeClaim?.claimName;
    return claim === undefined ? [] : { ...mount, claim };
  });
}

function claimNames(objects: readonly KubeObject[]): string[] {
  return objects.flatMap(({ kind, metadata }) => (kind === "PersistentVolumeClaim" ? metadata.name : []));
}

/** Throws if a revision would hide data that the `current` objects write, or needs a volume that was deleted. */
export function checkRollbackData(current: readonly KubeObject[], target: Target): void {
  const { objects } = target.application;
  const deleted = claimNames(objects).filter((name) => !claimNames(current).includes(name));
  const missing = claimMounts(objects)
    .filter(({ claim, isReadOnly }) => !isReadOnly && deleted.includes(claim))
    .map((mount) => `${describe(mount)} would start empty, because the volume ${mount.claim} was deleted`);
  reject(target, [...displaced(claimMounts(current), target), ...missing]);
}

/**
 * Throws if the return from the failed `changes` would hide data. Only data that is older than the release counts: that
 * of the previous mounts, and that which was imported for a mount without a claim.
 */
export function checkRecoveryData(changes: readonly Change[], target: Target): void {
  const before = changes.flatMap((change) => change.before ?? []);
  const previous = claimMounts(before);
  const unused = before.filter(({ metadata }) => metadata.annotations?.[VOLUME_ANNOTATIONS.source] === undefined);
  const imported = claimMounts(changes.flatMap(({ after }) => after ?? [])).filter(
    (mount) =>
      claimNames(unused).includes(mount.claim) &&
      !previous.some((old) => old.claim === mount.claim || isSameMount(old, mount)),
  );
  reject(target, displaced([...previous, ...imported], target));
}

function displaced(mounts: readonly ClaimMount[], { application: { objects, pins } }: Target): string[] {
  const services = objects.filter(isWorkload).map(({ metadata }) => metadata.name);
  const restored = claimMounts(objects);
  return mounts.flatMap((mount) => {
    const next = restored.find((one) => isSameMount(one, mount))?.claim;
    if (mount.isReadOnly || next === mount.claim || !services.includes(mount.service)) return [];
    // Once the images were inspected, each of their VOLUMEs has a claim. A path without one was not meant to hold data.
    if (next === undefined && pins !== undefined) return [];
    const other = next === undefined ? "no volume" : `the volume ${next}`;
    return `${describe(mount)} has its data in the volume ${mount.claim}, but would get ${other}`;
  });
}

const describe = ({ service, target }: MountPoint): string => `${target} of ${service}`;

function reject({ revision, application: { name } }: Target, risks: readonly string[]): void {
  if (risks.length === 0) return;
  const fix =
    "to keep the data, apply a compose file with the earlier settings and the present volumes;\n" +
    `\`tri rollback ${name} --to-revision ${revision} --force\` switches on purpose, and deletes nothing`;
  const place = `revision ${revision} of ${name}`;
  throw new CliError([...new Set(risks)].map((message) => ({ id: "data-at-risk", message, place, fix })));
}
