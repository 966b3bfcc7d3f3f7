/** The stored form of a revision. The permission to write the project's Secrets suffices to forge one. */
import { gunzipSync } from "node:zlib";
import {
  type Deployment,
  NAME_LABEL,
  type KubeObject,
  type Secret,
  type Service,
  apiVersionOf,
  decodeStrict,
  resourceForKind,
} from "@trireme/api";
import { errorFrom } from "@trireme/base";
import { cliError } from "../errors/problem.ts";
import { hostAccessOf } from "../users/pod-security.ts";
import { MEMBER_KINDS } from "./prune.ts";

const MAX_INFLATED_BYTES = 64 * 1024 * 1024;

/** Returns the content of a revision's Secret, or why it must not be used. Pure. */
export function parseRevision(project: string, number: number, { data }: Secret): object | string {
  try {
    const json = gunzipSync(Buffer.from(data?.["revision"] ?? "", "base64"), { maxOutputLength: MAX_INFLATED_BYTES });
    const stored = JSON.parse(json.toString());
    const { name, objects, inactive, images } = stored.application;
    if (stored.revision !== number || name !== project) return "it belongs to another revision or project";
    const isWellFormed =
      Array.isArray(inactive) &&
      [stored.time, stored.cause, ...inactive, ...Object.values(images)].every((text) => typeof text === "string");
    if (!isWellFormed) return "it is malformed";
    return (objects as KubeObject[]).map((object) => problemOf(project, object)).find(Boolean) ?? stored;
  } catch (thrown) {
    return `it is malformed (${errorFrom(thrown).message})`;
  }
}

/** Returns why no compose file can have produced an object. Throws if it does not match the schema of its kind. */
function problemOf(project: string, object: KubeObject): string | undefined {
  const { apiVersion, kind, metadata } = object;
  const schema = MEMBER_KINDS.some((one) => one.kind === kind && apiVersionOf(one) === apiVersion)
    ? resourceForKind(apiVersion ?? "", kind ?? "")
    : undefined;
  const subject = `${kind} ${metadata.name}`;
  if (schema === undefined || metadata.namespace !== project || !/^[a-z\d][a-z\d.-]*$/.test(metadata.name ?? "")) {
    return `${subject} is not part of ${project}`;
  }
  decodeStrict(schema, object, "Ignore");
  if (kind === "Secret" && ((object as Secret).type ?? "Opaque") !== "Opaque") return `${subject} has a special type`;
  return undefined;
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
