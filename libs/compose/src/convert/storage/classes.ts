/** The storage class and the access mode of a claim. An apply changes neither. */
import { type StorageClass, defaultClassOf, isMultiNode } from "@trireme/api";
import { hasReadWriteMany, isCsiProvisioner } from "@trireme/contracts";
import type { Claim, Context, Service } from "../context.ts";
import { isReplicated } from "../dependencies.ts";
import { isDatabase } from "../images.ts";
import { isExternal } from "../stored-files.ts";

/** Returns the class that a claim has or will get, if the caller may read it. */
export function classOf({ classes = [] }: Context, claim: Claim): StorageClass | undefined {
  const { definition, existing, folder, nfs } = claim;
  if (folder ?? nfs) return undefined;
  const name = existing?.className ?? definition.given("x-trireme.storage_class")?.text;
  return name === undefined ? defaultClassOf(classes) : classes.find(({ metadata }) => metadata.name === name);
}

export const hasDriver = (context: Context, claim: Claim): boolean =>
  isCsiProvisioner(claim.existing?.provisioner ?? classOf(context, claim)?.provisioner);

export function writersOf({ services }: Context, { name }: Claim): Service[] {
  return [...services.values()].filter(({ container, pod }) => {
    const volume = pod.spec.volumes?.find((one) => one.persistentVolumeClaim?.claimName === name);
    return container.volumeMounts?.some((mount) => mount.name === volume?.name && !mount.readOnly);
  });
}

const isSingleWriter = ({ source }: Service): boolean =>
  isDatabase(source) || source.given("x-trireme.writers")?.text === "one";

const isScaled = (source: Service["source"]): boolean =>
  isReplicated(source) ||
  source.given("deploy.mode")?.text === "global" ||
  source.given("x-trireme.kind")?.text === "DaemonSet";

const hasReplicas = ({ source }: Service): boolean =>
  isScaled(source) || source.given("x-trireme.writers")?.text === "many";

/**
 * Whether the pods of a claim should run on several nodes. Two services on one volume are no reason: they may share a
 * socket or SQLite's memory map, which work only within one kernel.
 */
function wantsManyNodes(context: Context, claim: Claim): boolean {
  const writers = writersOf(context, claim);
  if (writers.length === 0) return claim.nfs !== undefined;
  return !claim.sources[0]!.startsWith("anonymous:") && writers.some(hasReplicas) && !writers.some(isSingleWriter);
}

/** Whether a move to another class may share the claim between nodes. Folders and NFS exports have no class. */
export function isShareable(context: Context, claim: Claim): boolean {
  const { definition, folder, nfs } = claim;
  // The file does not show all writers of an external volume.
  return (folder ?? nfs) === undefined && !isExternal(definition) && wantsManyNodes(context, claim);
}

/** The volumes of all services must have been converted. */
export function accessModesOf(context: Context, claim: Claim): string[] {
  const storageClass = classOf(context, claim);
  const isPossible = claim.nfs !== undefined || (storageClass !== undefined && hasReadWriteMany(storageClass));
  const mode = isPossible && wantsManyNodes(context, claim) ? "ReadWriteMany" : "ReadWriteOnce";
  return claim.existing?.accessModes ?? [mode];
}

/** Fails if the file names another class than the claim has, and warns if nodes share a single writer's data. */
export function checkClass(context: Context, claim: Claim): void {
  const { definition, existing, name } = claim;
  const chosen = definition.given("x-trireme.storage_class");
  if (chosen && existing?.className && chosen.text !== existing.className) {
    const fix = `name that class, or run \`tri volume move ${name} --class ${chosen.text} -p ${context.project.name}\``;
    chosen.fail(`the volume ${name} has the class ${existing.className}, and an apply moves no data`, fix, "data");
  }
  const single = isMultiNode(accessModesOf(context, claim)) && writersOf(context, claim).find(isSingleWriter);
  if (!single) return;
  context.warnings.add(
    `the volume ${name} is ReadWriteMany, so a node that is cut off can still write the data of ${single.key}; see docs/reference/storage.md`,
  );
}

/** Whether pods on all nodes can mount the claim at once. */
export function isEverywhere(context: Context, claim: Claim): boolean {
  return claim.folder ? claim.folder.node === undefined : isMultiNode(accessModesOf(context, claim));
}

/** Warns if the claim keeps the replicas of a service on one node, in a cluster that may have more. */
export function checkSpread(context: Context, claim: Claim): void {
  const { owners, storage } = context;
  if (storage === undefined || storage.hasOneNode || isEverywhere(context, claim)) return;
  const tied = owners.filter(
    ({ pod, source }) =>
      isScaled(source) && pod.spec.volumes?.some((one) => one.persistentVolumeClaim?.claimName === claim.name),
  );
  if (tied.length === 0) return;
  const subject = claim.folder && !claim.folder.isBorrowed ? `folder ${claim.folder.path}` : `volume ${claim.name}`;
  const services = tied.map(({ key }) => key).join(" and ");
  context.warnings.add(
    `the ${subject} keeps all replicas of ${services} on one machine; to spread them, ${wayToSpread(context, claim)}`,
  );
}

function wayToSpread(context: Context, claim: Claim): string {
  if (!claim.holdsData) return "put its files into the image";
  const shared = context.classes?.find(hasReadWriteMany)?.metadata.name;
  if (shared === undefined || !isShareable(context, claim)) return "see docs/guides/uploads.md";
  return `run \`tri volume move ${claim.name} --class ${shared} -p ${context.project.name}\` after this release`;
}
