import { createHmac, randomBytes } from "node:crypto";
import {
  NAMESPACES,
  type Namespace,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type Resource,
  SECRETS,
  type Secret,
} from "@trireme/api";
import { TriremeError, ignoring } from "@trireme/base";
import {
  type FindNamespace,
  REPOSITORY_PASSWORD_PATH,
  isPeerPath,
  mayRestoreFrom,
  ownersOnNode,
} from "@trireme/contracts";
import { sendJson } from "../http/exchange.ts";
import { type Authorize, type Route, get } from "../http/routes.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import type { ObjectStore } from "../registry/object-store.ts";
import { APISERVER, nodeNameOfUser } from "../request/user.ts";
import type { WatchCache } from "../storage/watch-cache.ts";

/** The Secret from which the passwords of all repositories on nodes are derived. No node can read it. */
const KEY = { namespace: "kube-system", name: "trireme-backup-key" };

export interface PasswordParts {
  readonly cache: WatchCache;
  readonly objects: ObjectStore;
  readonly pipeline: RequestPipeline;
}

/** Returns the password of a repository on a node. The first call in a cluster creates the key. */
export async function passwordOf({ objects, pipeline }: PasswordParts, path: string): Promise<string> {
  const at = { resource: SECRETS as Resource, ...KEY };
  if ((await objects.cachedOrFresh(at)) === undefined) {
    const body = { metadata: KEY, immutable: true, data: { key: randomBytes(32).toString("base64") } };
    await ignoring("AlreadyExists", pipeline.create({ user: APISERVER }, { ...at, name: undefined }, body, {}));
  }
  const key = ((await objects.cachedOrFresh(at))?.object as Secret | undefined)?.data?.["key"];
  if (!key) throw new TriremeError("InternalError", `Secret ${KEY.namespace}/${KEY.name} has no key`);
  return createHmac("sha256", Buffer.from(key, "base64")).update(path).digest("hex");
}

/** Serves a password to the nodes of the repository's volume, and to users with access to the key. */
export function passwordRoute(parts: PasswordParts): Route {
  const { cache, pipeline } = parts;
  const authorize: Authorize = async ({ caller: { user }, query }) => {
    const node = nodeNameOfUser(user);
    const path = query.get("path") ?? "";
    const owners = node === undefined ? [] : ownersOnNode(node, volumesIn(cache), namespacesIn(cache));
    const isOwn = isPeerPath(path) && owners.some((owner) => mayRestoreFrom(owner, path));
    // Each node may list volumes, unless its certificate is revoked.
    const needed = isOwn
      ? { verb: "list", resource: "persistentvolumes" }
      : { verb: "get", resource: "secrets", ...KEY };
    await pipeline.access.authorizeAttributes({ user }, { group: "", ...needed });
  };
  return get(REPOSITORY_PASSWORD_PATH, authorize, async ({ query, response }) => {
    sendJson(response, 200, { password: await passwordOf(parts, query.get("path") ?? "") });
  });
}

export function volumesIn(cache: WatchCache): PersistentVolume[] {
  return [...cache.of(PERSISTENTVOLUMES).range("")].map(({ object }) => object as PersistentVolume);
}

export function namespacesIn(cache: WatchCache): FindNamespace {
  return (name) => cache.of(NAMESPACES).get(name)?.object as Namespace | undefined;
}
