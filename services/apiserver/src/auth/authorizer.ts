import type { PolicyRule } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { projectOfUser } from "@trireme/contracts";
import type { WatchCache } from "../storage/watch-cache.ts";
import { isAllowedToMember } from "./members.ts";
import { authorizeNode } from "./node/node-authorizer.ts";
import { NodeGraph } from "./node/node-graph.ts";
import type { Attributes, Decision } from "../request/policy.ts";
import { PROJECT_RULES } from "./project-user.ts";
import { CachedPolicies } from "./rbac/cached-policies.ts";
import type { PolicySource, Resolved } from "./rbac/policies.ts";
import { revocationReason } from "./node/host-records.ts";
import { ALL, ruleAllows, ruleAllowsChanges, ruleAllowsPath } from "./rbac/rules.ts";
import { type User, nodeNameOfUser } from "../request/user.ts";

/** Superuser group. It bypasses RBAC, so that administrators cannot lock themselves out. */
export const MASTERS = "system:masters";

const EVERYTHING: readonly PolicyRule[] = [
  { verbs: [ALL], apiGroups: [ALL], resources: [ALL] },
  { verbs: [ALL], nonResourceURLs: [ALL] },
];

/** A user's resolved rules. If set, `incomplete` explains why some rules may be missing. */
export interface RulesOfUser extends Resolved {
  readonly incomplete?: string;
}

/**
 * Union authorizer backed by the watch cache. Checks {@link MASTERS} membership, the node authorizer, then RBAC, and
 * allows a request if any of them does.
 */
export class Authorizer {
  private readonly cache: WatchCache;
  private readonly policies: CachedPolicies;
  private readonly graph: NodeGraph;
  private bootstrapped = false;

  constructor(cache: WatchCache) {
    this.cache = cache;
    this.policies = new CachedPolicies(cache);
    this.graph = new NodeGraph(cache);
  }

  get source(): PolicySource {
    return this.policies;
  }

  /** Marks the default roles as bootstrapped. Until then, denials are reported as ServiceUnavailable. */
  begin(): void {
    this.bootstrapped = true;
  }

  /** Authorizes a resource request. Before {@link begin}, throws ServiceUnavailable instead of denying. */
  authorize(user: User, attributes: Attributes): Decision {
    if (user.groups.includes(MASTERS)) return { allowed: true };
    const removed = revocationReason(this.cache, user);
    if (removed !== undefined) return this.refusal([removed]);
    if (user.member && isAllowedToMember(user.member, attributes)) return { allowed: true };
    const node = nodeNameOfUser(user);
    const asNode = node === undefined ? undefined : authorizeNode(this.graph, node, attributes);
    if (asNode?.allowed === true) return asNode;
    const { rules, errors } = this.grantedTo(user, attributes.namespace ?? "");
    if (rules.some((rule) => ruleAllows(rule, attributes))) return { allowed: true };
    return this.refusal([asNode?.reason ?? "", ...rbacReason(errors)]);
  }

  /** Authorizes a request for a non-resource URL. */
  authorizePath(user: User, verb: string, path: string): Decision {
    if (user.groups.includes(MASTERS)) return { allowed: true };
    const removed = revocationReason(this.cache, user);
    if (removed !== undefined) return this.refusal([removed]);
    const { rules, errors } = this.grantedTo(user, "");
    if (rules.some((rule) => ruleAllowsPath(rule, verb, path))) return { allowed: true };
    return this.refusal(rbacReason(errors));
  }

  /** Decides whether a user's rules allow changes of some resource in some namespace. */
  authorizeAnyWrite(user: User): Decision {
    const writesIn = (namespace: string): boolean => this.rulesOf(user, namespace).rules.some(ruleAllowsChanges);
    const allowed = writesIn(projectOfUser(user.name) ?? "") || this.policies.boundNamespaces(user).some(writesIn);
    return allowed ? { allowed } : this.refusal([]);
  }

  rulesOf(user: User, namespace: string): RulesOfUser {
    if (user.groups.includes(MASTERS)) return { rules: EVERYTHING, errors: [] };
    const resolved = this.grantedTo(user, namespace);
    if (nodeNameOfUser(user) === undefined) return resolved;
    return { ...resolved, incomplete: "node authorizer does not support user rule resolution" };
  }

  /**
   * Bindings do not apply to the user of a project, which could otherwise exceed the author of a release, nor to a
   * member, whose writes the history and the audit log omit.
   */
  private grantedTo(user: User, namespace: string): Resolved {
    if (user.member) return { rules: [], errors: [] };
    const project = projectOfUser(user.name);
    if (project === undefined) return this.policies.rulesOf(user, namespace);
    return { rules: namespace !== "" && namespace === project ? PROJECT_RULES : [], errors: [] };
  }

  private refusal(reasons: readonly string[]): Decision {
    if (!this.bootstrapped || (!this.cache.synced && this.cache.revision === 0)) throw notLoaded();
    return { allowed: false, reason: reasons.filter((reason) => reason !== "").join(", ") };
  }
}

function rbacReason(errors: readonly string[]): string[] {
  return errors.length === 0 ? [] : [`RBAC: ${errors.length === 1 ? errors[0] : `[${errors.join(", ")}]`}`];
}

function notLoaded(): TriremeError {
  return new TriremeError(
    "ServiceUnavailable",
    "this server has just started and has not loaded its authorization policies yet",
    { fix: "try again or use another server", details: { retryAfterSeconds: 1 } },
  );
}
