/** Edits of a container's OCI runtime specification, for pod fields that the CRI of containerd 1.x lacks. Pure. */
import { posix } from "node:path";
import type { Container, ContainerStatus, Pod } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { supplementalGroups } from "./cri-config.ts";

/** The edited parts of a specification. Numbers are opaque. */
interface OciSpec {
  process: { rlimits?: { type: string }[]; user: { gid: unknown; additionalGids?: unknown[] } };
  mounts: { destination: string; options?: string[] }[];
}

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
 * Returns the idempotent edit for `supplementalGroupsPolicy: Strict` and `recursiveReadOnly`, or undefined if the
 * container needs none. Throws Invalid if a mount must be recursively read-only and cannot be.
 */
export function securityEdit(pod: Pod, container: Container, kernel: string): ((json: string) => string) | undefined {
  const isStrict = pod.spec.securityContext?.supplementalGroupsPolicy === "Strict";
  const paths = recursiveMountPaths(pod, container, kernel);
  if (!isStrict && paths.length === 0) return undefined;
  return (json) => {
    const spec = parseSpec(json);
    const { user } = spec.process;
    // The primary group is included, so that a setgid program cannot drop it (CVE-2023-25173).
    if (isStrict) user.additionalGids = [user.gid, ...supplementalGroups(pod).map(Number)];
    for (const mount of spec.mounts.filter(({ destination }) => paths.includes(posix.resolve("/", destination)))) {
      mount.options = [...(mount.options ?? []).filter((option) => option !== "rro"), "rro"];
    }
    return JSON.stringify(spec);
  };
}

function recursiveMountPaths({ spec }: Pod, { volumeMounts = [] }: Container, kernel: string): string[] {
  const [major = 0, minor = 0] = kernel.split(".").map((part) => Number.parseInt(part, 10));
  // mount_setattr(2) exists since Linux 5.12. Runtimes other than runc may ignore the option `rro`.
  const isSupported = (major > 5 || (major === 5 && minor >= 12)) && !spec.runtimeClassName;
  return volumeMounts.flatMap(({ mountPath, name, readOnly, recursiveReadOnly }) => {
    if (!readOnly || (recursiveReadOnly !== "Enabled" && recursiveReadOnly !== "IfPossible")) return [];
    if (isSupported) return posix.resolve("/", mountPath);
    if (recursiveReadOnly === "IfPossible") return [];
    const needs = "it needs Linux 5.12 and a pod without runtimeClassName";
    const fix = "set recursiveReadOnly to IfPossible";
    throw new TriremeError("Invalid", `volume "${name}" requested recursive read-only mode, but ${needs}`, { fix });
  });
}
