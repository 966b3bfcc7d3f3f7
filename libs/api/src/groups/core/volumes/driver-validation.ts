import { inRange } from "../../../behavior/numbers.ts";
import type { Problems } from "../../../values/field-error.ts";
import { dnsSubdomainProblems } from "../../../values/names.ts";
import type { PersistentVolume } from "./schema.ts";
import type { Volume } from "./source-schema.ts";

/** Limits from the CSI specification. */
export const DRIVER_NAME_LENGTH = 63;

export function validateDriverName(name: string | undefined, path: string, problems: Problems): void {
  if (!name) return;
  if (name.length > DRIVER_NAME_LENGTH) problems.tooLong(path, DRIVER_NAME_LENGTH);
  problems.each(path, name, dnsSubdomainProblems(name.toLowerCase()));
}

const MAX_UNIT = 255;
const ISCSI_NAME = /^(?:iqn\.\d{4}-\d{2}\.[^\s:]+:\S+|eui\.\w{16}|naa\.\w{32})$/;

/** Validates the sources of network and cloud storage, which pod volumes and PersistentVolumes have in common. */
export function validateDriverSource(
  source: Volume | PersistentVolume["spec"],
  path: string,
  problems: Problems,
): void {
  const { azureDisk, cinder, csi, fc, flocker, iscsi, nfs, quobyte } = source;
  validateDriverName(csi?.driver, `${path}.csi.driver`, problems);
  if (cinder?.secretRef && !cinder.secretRef.name) problems.required(`${path}.cinder.secretRef.name`);
  if (nfs && !nfs.path.startsWith("/")) problems.invalid(`${path}.nfs.path`, nfs.path, "must be an absolute path");
  for (const kind of ["cephfs", "rbd"] as const) {
    if (source[kind]?.monitors.length === 0) problems.required(`${path}.${kind}.monitors`);
  }
  for (const kind of ["scaleIO", "storageos"] as const) {
    if (source[kind] && !source[kind].volumeName) problems.required(`${path}.${kind}.volumeName`);
  }
  for (const kind of ["awsElasticBlockStore", "gcePersistentDisk"] as const) {
    inRange(`${path}.${kind}.partition`, source[kind]?.partition, 0, MAX_UNIT, problems);
  }
  for (const kind of ["fc", "iscsi"] as const) inRange(`${path}.${kind}.lun`, source[kind]?.lun, 0, MAX_UNIT, problems);
  if (iscsi?.iqn && !ISCSI_NAME.test(iscsi.iqn)) {
    problems.invalid(`${path}.iscsi.iqn`, iscsi.iqn, "must be valid format starting with iqn, eui, or naa");
  }
  if (fc && !fc.targetWWNs?.length === !fc.wwids?.length) {
    problems.required(`${path}.fc.targetWWNs`, "must specify either targetWWNs or wwids, but not both");
  }
  if (fc?.targetWWNs?.length && fc.lun === undefined) {
    problems.required(`${path}.fc.lun`, "lun is required if targetWWNs is specified");
  }
  if (flocker && !flocker.datasetName === !flocker.datasetUUID) {
    problems.required(`${path}.flocker`, "exactly one of datasetName and datasetUUID is required");
  }
  if (quobyte?.registry.split(",").some((address) => !address.includes(":"))) {
    const detail = "must be a host:port pair or multiple pairs separated by commas";
    problems.invalid(`${path}.quobyte.registry`, quobyte.registry, detail);
  }
  const prefix = azureDisk?.kind === "Managed" ? "/subscriptions/" : "https://";
  if (azureDisk && !azureDisk.diskURI.startsWith(prefix)) {
    problems.invalid(`${path}.azureDisk.diskURI`, azureDisk.diskURI, `must start with ${prefix}`);
  }
}
