/** Resolves the VOLUME argument of the `volume` commands. */
import {
  type KubeObject,
  NAMESPACES,
  PERSISTENTVOLUMECLAIMS,
  type PersistentVolumeClaim,
  STORAGECLASSES,
  type StatefulSet,
  type StorageClass,
} from "@trireme/api";
import { dnsLabel, serviceName } from "@trireme/compose";
import { PART_OF_LABEL } from "@trireme/contracts";
import { type Access, ignoreNotFound } from "../../shared/access/access.ts";
import { convertProject, currentProject, readProject } from "../../shared/compose/read.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { listWorkloads } from "../../kubectl/objects/resolve.ts";
import { createScope, ignoreForbidden, selectedNamespace } from "../../kubectl/objects/scope.ts";
import type { ClaimRef } from "./copy-pod.ts";
import { claimsOf, mountsOf, podSpecOf, serviceOf } from "./mounts.ts";

export interface FoundVolume extends ClaimRef {
  /** The objects of the namespace that may use or define the claim. */
  readonly objects: readonly KubeObject[];
  /** The claim, or with `mayBeSeveral` all claims of the service. */
  readonly claims: readonly PersistentVolumeClaim[];
  /** The claims that exist. */
  readonly existing: readonly string[];
}

const DEFAULT_SIZE = "10Gi";

/**
 * Returns the claim that a word refers to: a claim, a volume of the compose file, a service with one claim, or
 * `SERVICE:/PATH`. Returns undefined if there is none. Throws if the word fits several.
 */
export function claimNamed(
  word: string,
  claims: readonly string[],
  objects: readonly KubeObject[],
): string | undefined {
  const found = claimsNamed(word, claims, objects);
  if (found.length > 1) throw ambiguous(word, found);
  return found[0];
}

function ambiguous(service: string, claims: readonly string[]): Error {
  return cliError("ambiguous-name", `service ${service} has several volumes`, {
    fix: `name one of them: ${claims.join(", ")}`,
  });
}

function claimsNamed(word: string, claims: readonly string[], objects: readonly KubeObject[]): string[] {
  const known = new Set([...claims, ...objects.flatMap((one) => claimsOf(podSpecOf(one)))]);
  if (known.has(word)) return [word];
  const [service = "", path] = word.split(":");
  if (path === undefined && known.has(dnsLabel(word))) return [dnsLabel(word)];
  const owners = objects.filter((one) => podSpecOf(one) && [service, serviceName(service)].includes(serviceOf(one)));
  if (owners.length === 0) return [];
  const mounted = owners.flatMap((owner) => {
    const spec = podSpecOf(owner);
    const templates = ((owner as StatefulSet).spec.volumeClaimTemplates ?? []).map(({ metadata }) => metadata.name);
    const isOwn = (claim: string): boolean =>
      templates.some((one) => claim.replace(/-\d+$/, "") === `${one}-${owner.metadata.name}`);
    // The claims of different replicas are not one set.
    if (path === undefined && claims.filter(isOwn).length > templates.length)
      throw ambiguous(service, [...claimsOf(spec), ...claims.filter(isOwn)]);
    if (path === undefined) return [...claimsOf(spec), ...claims.filter(isOwn)];
    return claimsOf(spec).filter((claim) => mountsOf(spec, claim).some((mount) => mount.path === path));
  });
  const [claim, ...others] = new Set(mounted);
  if (claim === undefined) {
    throw cliError("not-found", `service ${service} has no volume${path ? ` at ${path}` : ""}`, {
      fix: "see `tri volume ls`",
    });
  }
  return [claim, ...others];
}

/**
 * Finds a claim in the given namespace or the default one. With `mayBeNew` it
 * need not exist, and the compose file also counts if it has not been applied yet.
 */
export async function findVolume(
  access: Access,
  word: string,
  options: { readonly namespace?: string | undefined; readonly mayBeNew?: boolean; readonly mayBeSeveral?: boolean },
): Promise<FoundVolume> {
  const { client } = access;
  const namespace = selectedNamespace(access, options);
  const { items } = await client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace).list();
  const existing = items.map(({ metadata }) => metadata.name);
  const live = await listWorkloads(createScope(access, { namespace }));
  const objects: KubeObject[] = live.map(({ object }) => object);
  const several = options.mayBeSeveral ? claimsNamed(word, existing, objects) : [];
  let name = several[0] ?? claimNamed(word, existing, objects);
  if (options.mayBeNew && !existing.includes(name ?? "") && namespace === currentProject()) {
    const classes = (await ignoreForbidden(client.resource<StorageClass>(STORAGECLASSES).list()))?.items;
    objects.push(...convertProject(readProject([], { secrets: "unknown" }), { target: "trireme", classes }).objects);
    name = claimNamed(word, existing, objects);
  }
  if (options.mayBeNew && !word.includes(":")) name ??= /^[a-z0-9.-]+$/.test(word) ? word : dnsLabel(word);
  const claims = items.filter(({ metadata }) => [name, ...several].includes(metadata.name));
  if (name !== undefined && (options.mayBeNew || existing.includes(name)))
    return { client, namespace, name, objects, claims, existing };
  throw cliError("not-found", `project ${namespace} has no volume or service "${word}"`, {
    fix: existing.length > 0 ? `name one of: ${existing.join(", ")}` : "select a project with -p; see `tri volume ls`",
  });
}

/** Creates a claim, and its namespace if that is missing. The compose file's definition is the default. */
export async function createClaim({ client, namespace, name, objects }: FoundVolume, size?: string): Promise<void> {
  const namespaces = client.resource<KubeObject>(NAMESPACES);
  if ((await ignoreForbidden(ignoreNotFound(namespaces.get(namespace)).then((found) => !found))) === true)
    await namespaces.create({ metadata: { name: namespace, labels: { [PART_OF_LABEL]: namespace } } });
  const defined = objects.find(({ kind, metadata }) => kind === "PersistentVolumeClaim" && metadata.name === name);
  const { spec } = (defined ?? {}) as Partial<PersistentVolumeClaim>;
  if (spec?.volumeName) throw cliError("usage", `volume ${name} is an NFS export`, { fix: "run `tri up` first" });
  const storage = size ?? spec?.resources?.requests?.["storage"] ?? DEFAULT_SIZE;
  await client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace).create({
    metadata: { name },
    spec: { accessModes: ["ReadWriteOnce"], ...spec, resources: { requests: { storage } } },
  });
}
