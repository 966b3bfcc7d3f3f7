/** A copy is the namespace that the controller creates for a ProjectClone. */
import { COPY_CONFIRMED, COPY_MARK, type KubeObject, type ProjectClone, parseTime } from "@trireme/api";

/** The NetworkPolicy that limits the outgoing connections of a copy, and the incoming ones of a verification. */
export const ISOLATION_POLICY = "tri.isolation";
/** The ClusterRoles whose bindings in a project also apply to its copies. */
export const COPIED_ROLES: readonly string[] = ["admin", "edit", "view"];

export interface CopyMark {
  /** The project, and the name and uid of its ProjectClone. */
  readonly source: string;
  readonly name: string;
  readonly uid: string;
  readonly allow: readonly string[];
  readonly verify: boolean;
}

export function copyMarkFor({ metadata: { name, namespace = "", uid = "" }, spec }: ProjectClone): CopyMark {
  return { source: namespace, name, uid, allow: spec.allow ?? [], verify: spec.verify === true };
}

/** Returns undefined unless a Namespace is a copy, or a PersistentVolume belongs to one. */
export function copyMarkOf(object: KubeObject | undefined): CopyMark | undefined {
  const text = object?.metadata.annotations?.[COPY_MARK];
  return text === undefined ? undefined : (JSON.parse(text) as CopyMark);
}

/** Returns the project in whose quota and shares a namespace counts. `namespace` is its object, if that is known. */
export function projectOfNamespace(name: string, namespace: KubeObject | undefined): string {
  return copyMarkOf(namespace)?.source ?? name;
}

/** Returns why an administrator must not write to a copy: a tenant may have taken the name of its next project. */
export function unconfirmedCopy({ name, source, uid }: CopyMark, clone: KubeObject | undefined) {
  if (clone?.metadata.uid === uid && clone.metadata.annotations?.[COPY_CONFIRMED] !== undefined) return undefined;
  return {
    message: `${name} is a copy that a user of ${source} has requested, who can read and delete all that it holds`,
    fix: `free the name with \`tri down -p ${name}\`, or accept the copy with \`tri clone ${source} ${name}\``,
  };
}

/** Returns the time at which a copy is removed, in milliseconds since the epoch. */
export function expiryOf({ metadata, spec }: ProjectClone): number {
  return (parseTime(metadata.creationTimestamp ?? "") ?? 0) + (spec.ttlSeconds ?? 0) * 1000;
}
