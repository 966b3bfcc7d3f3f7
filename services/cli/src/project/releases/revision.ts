/** The stored form of a revision. The permission to write the project's Secrets suffices to forge one. */
import { gunzipSync } from "node:zlib";
import type { Deployment, KubeObject, Secret, Service } from "@trireme/api";
import { MAX_INFLATED_BYTES, type Revision, decodeRevision } from "@trireme/compose";
import { NAME_LABEL } from "@trireme/extensions";
import { cliError } from "../../errors/problem.ts";
import { hostAccessOf } from "../../users/pod-security.ts";

/** Returns the content of a revision's Secret, or why it must not be used. Pure. */
export function parseRevision(project: string, number: number, secret: Secret): Revision | string {
  const content = Buffer.from(secret.data?.["revision"] ?? "", "base64");
  const inflate = (): string => gunzipSync(content, { maxOutputLength: MAX_INFLATED_BYTES }).toString();
  return decodeRevision(project, number, secret, inflate);
}

/** Throws if a revision would give a service access to its node or an address that it lacks in the `current` objects. Pure. */
export function checkHostAccess(
  current: readonly KubeObject[],
  { revision, application }: { revision: number; application: { name: string; objects: readonly KubeObject[] } },
): void {
  const held = current.flatMap(privilegesOf);
  const added = application.objects.flatMap(privilegesOf).filter((one) => !held.includes(one));
  if (added.length === 0) return;
  const command = `tri rollback ${application.name} --to-revision ${revision}`;
  throw cliError("conflict", `revision ${revision} adds access to nodes or addresses: ${added.join("; ")}`, {
    place: `project ${application.name}`,
    fix: `the project's users can edit its history: review \`${command} --dry-run\`, then run it with --force instead`,
  });
}

function privilegesOf(object: KubeObject): string[] {
  const { metadata, spec } = (object as Partial<Deployment>).spec?.template ?? {};
  const reasons = spec === undefined ? [] : hostAccessOf({ annotations: metadata?.annotations ?? {}, spec });
  reasons.push(...((object as Partial<Service>).spec?.externalIPs ?? []).map((address) => `address ${address}`));
  return reasons.map((reason) => `${object.metadata.labels?.[NAME_LABEL] ?? object.metadata.name}: ${reason}`);
}
