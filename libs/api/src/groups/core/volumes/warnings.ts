import { when } from "../../../behavior/warnings.ts";
import type { KubeObject } from "../../../schema/resource.ts";
import { parseQuantity } from "../../../values/quantity.ts";
import type { PersistentVolume, PersistentVolumeClaim } from "./schema.ts";

function classWarnings({ metadata }: KubeObject): string[] {
  const key = "volume.beta.kubernetes.io/storage-class";
  const text = `metadata.annotations[${key}]: deprecated since v1.8; use "storageClassName" attribute instead`;
  return when(metadata.annotations?.[key] !== undefined, text);
}

export function* volumeWarnings(volume: PersistentVolume): Generator<string> {
  yield* classWarnings(volume);
  if (volume.spec.persistentVolumeReclaimPolicy === "Recycle") {
    yield "spec.persistentVolumeReclaimPolicy: The Recycle reclaim policy is deprecated; use dynamic provisioning";
  }
  yield* sourceWarnings(volume.spec, "spec");
}

export function* claimWarnings(claim: PersistentVolumeClaim): Generator<string> {
  yield* classWarnings(claim);
  for (const part of ["requests", "limits"] as const) {
    yield* byteWarnings(claim.spec.resources?.[part], `spec.resources.${part}`);
  }
}

const SOURCES: Readonly<Record<string, string>> = {
  cephfs: "deprecated in v1.28, non-functional in v1.31+",
  flocker: "deprecated in v1.22, non-functional in v1.25+",
  gitRepo: "deprecated in v1.11, and disabled by default in v1.33+",
  glusterfs: "deprecated in v1.25, non-functional in v1.26+",
  photonPersistentDisk: "deprecated in v1.11, non-functional in v1.16+",
  quobyte: "deprecated in v1.22, non-functional in v1.25+",
  rbd: "deprecated in v1.28, non-functional in v1.31+",
  scaleIO: "deprecated in v1.16, non-functional in v1.22+",
  storageos: "deprecated in v1.22, non-functional in v1.25+",
};

export function* sourceWarnings(source: object, path: string): Generator<string> {
  for (const [key, text] of Object.entries(SOURCES)) if (key in source) yield `${path}.${key}: ${text}`;
}

/** Warns about amounts such as `100m` of memory, which is usually a mistake for `100M`. */
export function* byteWarnings(amounts: Readonly<Record<string, string>> | undefined, path: string): Generator<string> {
  for (const name of ["memory", "ephemeral-storage", "storage"]) {
    const amount = amounts?.[name];
    if (amount === undefined || parseQuantity(amount).nanos % 1_000_000_000n === 0n) continue;
    yield `${path}[${name}]: fractional byte value "${amount}" is invalid, must be an integer`;
  }
}
