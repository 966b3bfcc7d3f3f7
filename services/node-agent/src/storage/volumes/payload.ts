import {
  type DownwardAPIVolumeFile,
  type KeyToPath,
  type Pod,
  type ServiceAccountTokenProjection,
  type Volume,
  containersOf,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { ConfigRef } from "../../cluster/config-watch.ts";
import type { EnvironmentSources, KeyValues } from "../../model/spec/environment.ts";
import { fieldOf, resourceFieldOf } from "../../model/spec/environment.ts";
import { userSettings } from "../../model/spec/run-as.ts";

/** One file of a volume, with its relative path. */
export interface ProjectedFile {
  readonly path: string;
  readonly mode: number;
  readonly data: Buffer;
  /** UID of the owner, if it is not root. */
  readonly owner?: number;
}

const DEFAULT_MODE = 0o644;
const PRIVATE_MODE = 0o600;

/**
 * Maximum total file size per volume, equal to 32 maximum-size ConfigMaps. Without a limit, a small manifest could
 * exhaust the node's memory by projecting the same key many times.
 */
const MAX_PAYLOAD_BYTES = 32 * 1024 * 1024;

/** Whether the agent generates the volume's contents. Such volumes are mounted read-only. */
export function isProjected(volume: Volume): boolean {
  return [volume.configMap, volume.secret, volume.downwardAPI, volume.projected].some((source) => source !== undefined);
}

/** Returns the ConfigMaps and Secrets that a pod's volumes refer to. */
export function configRefs(pod: Pod): ConfigRef[] {
  const refs = new Map<string, ConfigRef>();
  const add = (kind: ConfigRef["kind"], name: string | undefined): void => {
    if (name) refs.set(`${kind}/${name}`, { kind, name });
  };
  for (const volume of pod.spec.volumes ?? []) {
    add("ConfigMap", volume.configMap?.name);
    add("Secret", volume.secret?.secretName);
    for (const source of volume.projected?.sources ?? []) {
      add("ConfigMap", source.configMap?.name);
      add("Secret", source.secret?.name);
    }
  }
  return [...refs.values()];
}

/** Returns the data of a ConfigMap or Secret; undefined if it does not exist. */
export type ConfigLookup = (ref: ConfigRef) => KeyValues | undefined;

/** Returns a volume's serviceAccountToken projections. */
export function tokenProjections(volume: Volume): ServiceAccountTokenProjection[] {
  return (volume.projected?.sources ?? []).flatMap((source) => source.serviceAccountToken ?? []);
}

/**
 * Returns the files for an {@link isProjected} volume. Throws the same error as kubelet for missing references. Pure.
 */
export function payloadOf(
  volume: Volume,
  pod: Pod,
  sources: EnvironmentSources,
  lookup: ConfigLookup,
  tokenOf: (projection: ServiceAccountTokenProjection) => string,
): readonly ProjectedFile[] {
  const files: ProjectedFile[] = [];
  let bytes = 0;
  for (const file of filesOf(volume, pod, sources, lookup, tokenOf)) {
    bytes += file.data.length;
    if (bytes > MAX_PAYLOAD_BYTES) {
      throw new TriremeError(
        "Invalid",
        `total size of the files in volume "${volume.name}" exceeds the limit of ${MAX_PAYLOAD_BYTES} bytes`,
      );
    }
    files.push(file);
  }
  return files;
}

function* filesOf(
  volume: Volume,
  pod: Pod,
  sources: EnvironmentSources,
  lookup: ConfigLookup,
  tokenOf: (projection: ServiceAccountTokenProjection) => string,
): Generator<ProjectedFile> {
  const { configMap, secret, downwardAPI, projected } = volume;
  if (configMap !== undefined) {
    const mode = configMap.defaultMode ?? DEFAULT_MODE;
    return yield* fromConfig({ kind: "ConfigMap", name: configMap.name ?? "" }, configMap, mode, lookup);
  }
  if (secret !== undefined) {
    const mode = secret.defaultMode ?? DEFAULT_MODE;
    return yield* fromConfig({ kind: "Secret", name: secret.secretName ?? "" }, secret, mode, lookup);
  }
  if (downwardAPI !== undefined) {
    return yield* fromPod(downwardAPI.items ?? [], downwardAPI.defaultMode ?? DEFAULT_MODE, pod, sources);
  }
  const mode = projected?.defaultMode ?? DEFAULT_MODE;
  for (const source of projected?.sources ?? []) {
    if (source.configMap !== undefined) {
      yield* fromConfig({ kind: "ConfigMap", name: source.configMap.name ?? "" }, source.configMap, mode, lookup);
    } else if (source.secret !== undefined) {
      yield* fromConfig({ kind: "Secret", name: source.secret.name ?? "" }, source.secret, mode, lookup);
    } else if (source.downwardAPI !== undefined) {
      yield* fromPod(source.downwardAPI.items ?? [], mode, pod, sources);
    } else if (source.serviceAccountToken !== undefined) {
      const { path } = source.serviceAccountToken;
      yield { path, ...tokenAccess(pod, mode), data: Buffer.from(tokenOf(source.serviceAccountToken)) };
    } else {
      const kind = Object.keys(source)[0] ?? "nothing";
      throw new TriremeError("Invalid", `projected sources of kind ${kind} are not supported`);
    }
  }
}

/**
 * As in kubelet, a token is private if the pod can still read it: all containers run as one user, who becomes the
 * owner, or the pod has an fsGroup, which is granted read access later.
 */
function tokenAccess(pod: Pod, defaultMode: number): Pick<ProjectedFile, "mode" | "owner"> {
  const [owner, ...others] = new Set(containersOf(pod).map((container) => userSettings(pod, container).user));
  if (owner !== undefined && others.length === 0) return { mode: PRIVATE_MODE, owner };
  return { mode: pod.spec.securityContext?.fsGroup === undefined ? defaultMode : PRIVATE_MODE };
}

function* fromConfig(
  ref: ConfigRef,
  { items, optional = false }: { readonly items?: readonly KeyToPath[]; readonly optional?: boolean },
  mode: number,
  lookup: ConfigLookup,
): Generator<ProjectedFile> {
  const data = lookup(ref);
  if (data === undefined && !optional) {
    throw new TriremeError("NotFound", `${ref.kind.toLowerCase()} "${ref.name}" not found`);
  }
  if (items === undefined || items.length === 0) {
    for (const [path, value] of data ?? []) yield { path, mode, data: value };
    return;
  }
  for (const item of items) {
    const value = data?.get(item.key);
    if (value !== undefined) yield { path: item.path, mode: item.mode ?? mode, data: value };
    else if (!optional) {
      const kind = ref.kind === "Secret" ? "secret" : "config";
      throw new TriremeError("NotFound", `references non-existent ${kind} key: ${item.key}`);
    }
  }
}

function* fromPod(
  items: readonly DownwardAPIVolumeFile[],
  mode: number,
  pod: Pod,
  sources: EnvironmentSources,
): Generator<ProjectedFile> {
  for (const item of items) {
    const text =
      item.fieldRef === undefined
        ? resourceFieldOf(pod, item.resourceFieldRef ?? { resource: "" }, sources)
        : fieldOf(pod, item.fieldRef.fieldPath, sources);
    yield { path: item.path, mode: item.mode ?? mode, data: Buffer.from(text) };
  }
}
