/** The storage class and the access mode of a claim. An apply changes neither. */
import { type StorageClass, defaultClassOf, isMultiNode } from "@trireme/api";
import { hasReadWriteMany, isCsiProvisioner } from "@trireme/contracts";
import type { Claim, Context, Service } from "../context.ts";
import { isReplicated } from "../dependencies.ts";
import { isDatabase } from "../images.ts";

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

const hasReplicas = ({ source }: Service): boolean =>
  isReplicated(source) ||
  source.given("x-trireme.writers")?.text === "many" ||
  source.given("deploy.mode")?.text === "global" ||
  source.given("x-trireme.kind")?.text === "DaemonSet";

/**
 * Whether the pods of a claim should run on several nodes. Two services on one volume are no reason: they may share a
 * socket or SQLite's memory map, which work only within one kernel.
 */
function wantsManyNodes(context: Context, claim: Claim): boolean {
  const writers = writersOf(context, claim);
  if (writers.length === 0) return claim.nfs !== undefined;
  return !claim.sources[0]!.startsWith("anonymous:") && writers.some(hasReplicas) && !writers.some(isSingleWriter);
}

/** The volumes of all services must have been converted. */
export function accessModesOf(context: Context, claim: Claim): string[] {
  const storageClass = classOf(context, claim);
  const isPossible = claim.nfs !== undefined || (storageClass !== undefined && hasReadWriteMany(storageClass));
  const mode = isPossible && wantsManyNodes(context, claim) ? "ReadWriteMany" : "ReadWriteOnce";
  return claim.existing?.accessModes ?? [mode];
}

/** Fails if the file names another class than the claim has, and warns if its access mode does not suit its writers. */
export function checkClass(context: Context, claim: Claim): void {
  const { definition, existing, folder, name, nfs } = claim;
  const chosen = definition.given("x-trireme.storage_class");
  if (chosen && existing?.className && chosen.text !== existing.className) {
    const fix = `name that class, or run \`tri volume move ${name} --class ${chosen.text} -n ${context.project.name}\``;
    chosen.fail(`the volume ${name} has the class ${existing.className}, and an apply moves no data`, fix, "data");
  }
  const warn = (text: string): void =>
    void context.warnings.add(`the volume ${name} ${text}; see docs/reference/storage.md`);
  if (isMultiNode(accessModesOf(context, claim))) {
    const single = writersOf(context, claim).find(isSingleWriter);
    if (single) warn(`is ReadWriteMany, so a node that is cut off can still write the data of ${single.key}`);
  } else if (!folder && wantsManyNodes(context, claim)) {
    if (nfs ?? hasDriver(context, claim)) warn("is not ReadWriteMany, so all its pods run on one node");
  }
}
