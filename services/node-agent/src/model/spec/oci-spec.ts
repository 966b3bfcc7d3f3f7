/** Edits of a container's OCI runtime specification, for settings that CRI lacks. Pure. */
import { posix } from "node:path";
import { type Container, type ContainerStatus, PIDS_LIMIT, type Pod, type VolumeMount } from "@trireme/api";
import { isComposeService } from "@trireme/contracts";
import { TriremeError } from "@trireme/base";
import { supplementalGroups } from "./cri-config.ts";
import { type ImageSpec, copiesImage, isolateCopy } from "./image-copy.ts";
import { tmpfsOptions } from "./tmpfs.ts";

/** The edited parts of a specification. Numbers are opaque. */
type OciSpec = ImageSpec & {
  process: { rlimits?: { type: string }[]; user: { gid: unknown; additionalGids?: unknown[] } };
  linux: { resources?: object };
};

/** Keeps the 64-bit numbers of a specification exact. */
export const { rawJSON } = JSON as unknown as { rawJSON: (text: string) => unknown };

/** Parses a specification such that `JSON.stringify` restores its numbers. */
export function parseSpec(json: string): OciSpec {
  return JSON.parse(json, (_key, value: unknown, context?: { source: string }) =>
    typeof value === "number" ? rawJSON(context!.source) : value,
  ) as OciSpec;
}

/** Returns the identity of a container's first process from the runtime's description, if that has a specification. */
export function userIn(info: string): ContainerStatus["user"] {
  type User = { uid: number; gid: number; additionalGids?: number[] };
  const user = (JSON.parse(info) as { runtimeSpec?: { process?: { user?: User } } }).runtimeSpec?.process?.user;
  if (user === undefined) return undefined;
  const groups = [...new Set([user.gid, ...(user.additionalGids ?? [])])].toSorted((a, b) => a - b);
  return { linux: { uid: user.uid, gid: user.gid, supplementalGroups: groups } };
}

/**
 * Returns the idempotent edit that restricts a container beyond its CRI configuration, or undefined if it needs none.
 * Throws Invalid if a mount must be recursively read-only and cannot be.
 */
export function securityEdit(
  pod: Pod,
  container: Container,
  kernel: string,
  sandboxId: string,
): ((json: string) => string) | undefined {
  // Docker adds none of the image's groups to a user that has a group.
  const isStrict =
    pod.spec.securityContext?.supplementalGroupsPolicy === "Strict" ||
    (isComposeService(pod) && container.securityContext?.runAsGroup !== undefined);
  const pids = /^[1-9]\d{0,8}$/.exec(pod.metadata.annotations?.[PIDS_LIMIT + container.name] ?? "")?.[0];
  const options = (container.volumeMounts ?? []).flatMap((mount) =>
    [...(isRecursive(pod, mount, kernel) ? ["rro"] : []), ...tmpfsOptions(pod, mount.name).flags].map((option) => ({
      path: posix.resolve("/", mount.mountPath),
      option,
    })),
  );
  if (!isStrict && !pids && options.length === 0 && !copiesImage(container)) return undefined;
  return (json) => {
    const spec = parseSpec(json);
    const { user } = spec.process;
    // The primary group is included, so that a setgid program cannot drop it (CVE-2023-25173).
    if (isStrict) user.additionalGids = [user.gid, ...supplementalGroups(pod).map(Number)];
    if (pids) spec.linux.resources = { ...spec.linux.resources, pids: { limit: Number(pids) } };
    for (const mount of spec.mounts) {
      const added = options.filter(({ path }) => path === posix.resolve("/", mount.destination));
      if (added.length > 0) mount.options = [...new Set([...(mount.options ?? []), ...added.map((one) => one.option)])];
    }
    if (copiesImage(container)) isolateCopy(spec, container, sandboxId);
    return JSON.stringify(spec);
  };
}

/**
 * Returns a specification in which the mounts of image volumes have these sources, given by their paths in the
 * container. An image is already id-mapped, but containerd 2.1 leaves the mappings on all but its first mount.
 */
export function withImageSources(json: string, sources: ReadonlyMap<string, string>): string {
  const spec = parseSpec(json);
  spec.mounts = spec.mounts.map((mount) => {
    const source = sources.get(posix.resolve("/", mount.destination));
    // A writable volume can have the same path in another spelling. No budget counts what is written to an image.
    if (source === undefined || !mount.options?.includes("ro")) return mount;
    return { ...mount, source, uidMappings: undefined, gidMappings: undefined };
  });
  return JSON.stringify(spec);
}

function isRecursive(pod: Pod, { name, readOnly, recursiveReadOnly }: VolumeMount, kernel: string): boolean {
  // Since version 25, `:ro` of Docker includes the mounts below a folder.
  const mode = recursiveReadOnly ?? (isComposeService(pod) ? "IfPossible" : "Disabled");
  if (!readOnly || mode === "Disabled") return false;
  const [major = 0, minor = 0] = kernel.split(".").map((part) => Number.parseInt(part, 10));
  // mount_setattr(2) exists since Linux 5.12. Runtimes other than runc may ignore the option `rro`.
  const isSupported = (major > 5 || (major === 5 && minor >= 12)) && !pod.spec.runtimeClassName;
  if (isSupported || mode === "IfPossible") return isSupported;
  const needs = "it needs Linux 5.12 and a pod without runtimeClassName";
  const fix = "set recursiveReadOnly to IfPossible";
  throw new TriremeError("Invalid", `volume "${name}" requested recursive read-only mode, but ${needs}`, { fix });
}
