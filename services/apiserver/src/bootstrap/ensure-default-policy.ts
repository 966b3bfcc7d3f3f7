import {
  CLUSTERROLEBINDINGS,
  CLUSTERROLES,
  type KubeObject,
  ROLEBINDINGS,
  ROLES,
  type Resource,
  type Role,
  type RoleBinding,
} from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import type { Caller } from "../request/request.ts";
import { defaultPolicy } from "./default-roles.ts";
import { type Reconciliation, reconcileBinding, reconcileRole } from "./reconcile-policy.ts";

/**
 * Creates or reconciles the default roles and bindings. Idempotent. Reads from the cache, which must be up to date.
 * Throws on a write conflict with another server; the caller should retry.
 */
export async function ensureDefaultPolicy(pipeline: RequestPipeline, caller: Caller): Promise<void> {
  const { clusterRoles, clusterRoleBindings, roles, roleBindings } = defaultPolicy();
  const role = (of: Resource) => (wanted: Role) => ensure(pipeline, caller, of, wanted, reconcileRole);
  const binding = (of: Resource) => (wanted: RoleBinding) => ensure(pipeline, caller, of, wanted, reconcileBinding);
  // Write in parallel so that the store can batch the writes. It is safe to create a binding before its role.
  await Promise.all([
    ...clusterRoles.map(role(CLUSTERROLES as Resource)),
    ...roles.map(role(ROLES as Resource)),
    ...clusterRoleBindings.map(binding(CLUSTERROLEBINDINGS as Resource)),
    ...roleBindings.map(binding(ROLEBINDINGS as Resource)),
  ]);
}

async function ensure<T extends KubeObject>(
  pipeline: RequestPipeline,
  caller: Caller,
  resource: Resource,
  wanted: T,
  reconcile: (wanted: T, present: T) => Reconciliation<T>,
): Promise<void> {
  const { name, namespace } = wanted.metadata;
  const target = { resource, namespace, name };
  const create = async (): Promise<void> => {
    // Another server may have created it concurrently.
    await ignoring("AlreadyExists", pipeline.create(caller, { resource, namespace }, wanted, {}));
  };
  const present = (await ignoring("NotFound", pipeline.get(caller, target, "0")))?.object as T | undefined;
  if (present === undefined) return create();
  const todo = reconcile(wanted, present);
  if (todo.kind === "keep") return;
  if (todo.kind === "update") {
    await pipeline.update(caller, target, todo.object, {});
    return;
  }
  await pipeline.delete(caller, target, { uid: present.metadata.uid });
  await create();
}
