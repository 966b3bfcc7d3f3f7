import {
  CLUSTERROLEBINDINGS,
  CLUSTERROLES,
  type ClusterRole,
  type ClusterRoleBinding,
  ROLEBINDINGS,
  ROLES,
  type Role,
  type RoleBinding,
} from "@trireme/api";
import type { WatchCache } from "../../storage/watch-cache.ts";
import type { User } from "../../request/user.ts";
import { type PolicySource, type Resolved, isSubject, rulesOf } from "./policies.ts";

/** Maximum number of cached (user, namespace) entries. The cache is cleared when it is full. */
const MAX_RESOLVED = 2048;

/** Reads roles and bindings from the watch cache. Caches each user's resolved rules until a role or binding changes. */
export class CachedPolicies implements PolicySource {
  private readonly cache: WatchCache;
  private readonly resolved = new Map<string, Resolved>();

  constructor(cache: WatchCache) {
    this.cache = cache;
    const clear = (): void => this.resolved.clear();
    for (const resource of [ROLES, ROLEBINDINGS, CLUSTERROLES, CLUSTERROLEBINDINGS]) {
      cache.subscribe(resource, { onEvent: clear, onReset: clear });
    }
  }

  rulesOf(user: User, namespace: string): Resolved {
    // NUL is a safe separator: it cannot occur in user or group names.
    const key = [namespace, user.name, ...user.groups].join("\0");
    const known = this.resolved.get(key);
    if (known !== undefined) return known;
    const resolved = rulesOf(this, user, namespace);
    if (this.resolved.size >= MAX_RESOLVED) this.resolved.clear();
    this.resolved.set(key, resolved);
    return resolved;
  }

  /** Returns the namespace of each RoleBinding that applies to a user. */
  boundNamespaces(user: User): string[] {
    return [...this.cache.of(ROLEBINDINGS).range("")].flatMap(({ object }) => {
      const { metadata, subjects = [] } = object as RoleBinding;
      const namespace = metadata.namespace!;
      return subjects.some((subject) => isSubject(subject, user, namespace)) ? [namespace] : [];
    });
  }

  role(namespace: string, name: string): Role | undefined {
    return this.cache.of(ROLES).get(`${namespace}/${name}`)?.object as Role | undefined;
  }

  clusterRole(name: string): ClusterRole | undefined {
    return this.cache.of(CLUSTERROLES).get(name)?.object as ClusterRole | undefined;
  }

  roleBindings(namespace: string): RoleBinding[] {
    return [...this.cache.of(ROLEBINDINGS).range(`${namespace}/`)].map((one) => one.object as RoleBinding);
  }

  clusterRoleBindings(): ClusterRoleBinding[] {
    return [...this.cache.of(CLUSTERROLEBINDINGS).range("")].map((one) => one.object as ClusterRoleBinding);
  }
}
