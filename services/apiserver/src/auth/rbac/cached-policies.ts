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
/** Maximum number of rules in all entries. A tenant decides how many its users have. */
const MAX_RULES = 2_000_000;

/** Reads roles and bindings from the watch cache. Caches each user's resolved rules until a role or binding changes. */
export class CachedPolicies implements PolicySource {
  private readonly cache: WatchCache;
  private readonly resolved = new Map<string, Resolved>();
  private ruleCount = 0;

  constructor(cache: WatchCache) {
    this.cache = cache;
    const clear = (): void => this.clear();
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
    if (this.resolved.size >= MAX_RESOLVED || this.ruleCount >= MAX_RULES) this.clear();
    this.resolved.set(key, resolved);
    this.ruleCount += resolved.rules.length + resolved.errors.length;
    return resolved;
  }

  private clear(): void {
    this.resolved.clear();
    this.ruleCount = 0;
  }

  /** Returns each namespace once in which a RoleBinding applies to a user. */
  boundNamespaces(user: User): string[] {
    const namespaces = [...this.cache.of(ROLEBINDINGS).range("")].flatMap(({ object }) => {
      const { metadata, subjects = [] } = object as RoleBinding;
      const namespace = metadata.namespace!;
      return subjects.some((subject) => isSubject(subject, user, namespace)) ? [namespace] : [];
    });
    return [...new Set(namespaces)];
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
