import { qualifiedResource } from "@trireme/history";
import type { Addressable } from "./kinds.ts";

/** Stands for the namespace of a cluster-scoped object in a link. */
export const NO_NAMESPACE = "-";

export function projectLink({ namespace, name }: { namespace: string; name: string }, tab?: string): string {
  return `/projects/${namespace}/${encodeURIComponent(name)}${tab === undefined ? "" : `/${tab}`}`;
}

export function listLink(kind: Addressable): string {
  return `/resources/${qualifiedResource(kind)}`;
}

export function objectLink(kind: Addressable, at: { namespace?: string | undefined; name: string }): string {
  return `${listLink(kind)}/${at.namespace || NO_NAMESPACE}/${encodeURIComponent(at.name)}`;
}

/** Joins the words of a command, quoted for a shell: names of some kinds may contain any character. */
export function command(...words: readonly (string | false | undefined)[]): string {
  return words
    .filter((word) => typeof word === "string")
    .map((word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`))
    .join(" ");
}

export const inNamespace = (namespace: string | undefined): string[] => (namespace ? ["-n", namespace] : []);

/** Returns a command of `tri` in a namespace. Words after the target of `exec` belong to the container's command. */
export function triCommand([verb, ...rest]: readonly string[], namespace: string | undefined): string {
  const flags = inNamespace(namespace);
  return command("tri", verb, ...(verb === "exec" ? [...flags, ...rest] : [...rest, ...flags]));
}
