import type { KubeObject } from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { ObjectRef } from "../changes.ts";
import type { Send } from "./types.ts";

type Located = Pick<ObjectRef, "apiVersion" | "resource" | "namespace" | "name">;

export function versionPath(apiVersion: string): string {
  const segments = apiVersion.split("/").map(encodeURIComponent);
  return `/${segments.length > 1 ? "apis" : "api"}/${segments.join("/")}`;
}

export function collectionPath({ apiVersion, resource, namespace }: Omit<Located, "name">): string {
  const scope = namespace && resource !== "namespaces" ? `/namespaces/${namespace}` : "";
  return `${versionPath(apiVersion)}${scope}/${resource}`;
}

export function objectPath(object: Located): string {
  return `${collectionPath(object)}/${encodeURIComponent(object.name)}`;
}

/** Returns undefined instead of throwing NotFound. */
export async function read<T = KubeObject>(send: Send, path: string): Promise<T | undefined> {
  return (await ignoring("NotFound", send("GET", path))) as T | undefined;
}
