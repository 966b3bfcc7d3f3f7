import { PROJECTCLONES, type ProjectClone } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { verificationText } from "@trireme/contracts";
import { missingBackups } from "@trireme/release";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { plainLine } from "../../shared/colour.ts";
import { ignoreForbidden } from "../../kubectl/objects/scope.ts";

export async function backupWarnings(client: ApiClient, namespaces?: readonly unknown[]): Promise<string[]> {
  return (await missingBackups(client, Date.now(), namespaces)).map((text) => `warning: ${text}`);
}

/** Returns a line for each project, or for `namespace`, whose backups have been through a verification. */
export async function verificationLines(client: ApiClient, namespace?: string): Promise<string[]> {
  const list = await ignoreForbidden(ignoreNotFound(client.resource<ProjectClone>(PROJECTCLONES, namespace).list()));
  return [...Map.groupBy(list?.items ?? [], ({ metadata }) => metadata.namespace)].flatMap(([project, clones]) => {
    const text = verificationText(clones, Date.now());
    return text === undefined ? [] : plainLine(`backups of ${project}: ${text}`);
  });
}
