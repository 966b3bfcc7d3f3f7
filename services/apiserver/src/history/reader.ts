import { NAMESPACES } from "@trireme/api";
import type { Authorizer } from "../auth/authorizer.ts";
import { ruleAllows } from "../auth/rbac/rules.ts";
import type { Attributes } from "../request/policy.ts";
import { type User, nodeOf } from "../request/user.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import { type Row, qualifiedResource } from "./records.ts";
import type { Segment } from "./segments.ts";

/** Events are served in two groups. */
const EVENTS = ["events", "events.events.k8s.io"];

/** Decides which entries a user may read, during one request. */
export class Reader {
  private readonly user: User;
  private readonly authorizer: Authorizer;
  private readonly cache: WatchCache;
  private readonly decisions = new Map<string, boolean>();

  constructor(user: User, authorizer: Authorizer, cache: WatchCache) {
    this.user = user;
    this.authorizer = authorizer;
    this.cache = cache;
  }

  /** Whether the user may see an entry: with `list` on its resource, or `get` on its object. */
  maySee(row: Row): boolean {
    if (row.entry.type === "event") return this.mayListEvents(this.scopeOf(row));
    return this.may("list", this.scopeOf(row), qualifiedResource(row.entry.object)) || this.mayGet(row);
  }

  /** Whether the user may read the objects of a change. */
  mayGet(row: Row): boolean {
    const { object } = row.entry;
    const [scope, resource] = [this.scopeOf(row), qualifiedResource(object)];
    if (this.may("get", scope, resource)) return true;
    return this.mayReadSome(scope, resource) && this.isAllowed(attributesOf("get", scope, resource, object.name));
  }

  /** Returns false if the user may see no entry of a segment. */
  maySeeSome({ stream: { source, namespace }, summary }: Segment): boolean {
    if (source === "event") return this.mayListEvents(namespace);
    return summary === undefined || [...summary.resources].some((resource) => this.mayReadSome(namespace, resource));
  }

  mayListEvents(namespace: string): boolean {
    return EVENTS.some((resource) => this.may("list", namespace, resource));
  }

  /**
   * Returns the namespace whose RoleBindings apply to an entry. A new namespace with the name of a deleted one may
   * belong to another tenant, so the entries of the deleted one need cluster-wide permissions.
   */
  private scopeOf({ namespace, namespaceUid }: Row): string {
    return this.cache.of(NAMESPACES).get(namespace)?.object.metadata.uid === namespaceUid ? namespace : "";
  }

  private may(verb: string, namespace: string, resource: string): boolean {
    return this.once(`${verb}/${namespace}/${resource}`, () => this.isAllowed(attributesOf(verb, namespace, resource)));
  }

  /** Whether a rule allows reading at least one object. */
  private mayReadSome(namespace: string, resource: string): boolean {
    const { rules } = this.authorizer.rulesOf(this.user, namespace);
    const allows = (verb: string): boolean =>
      rules.some((rule) => ruleAllows(rule, attributesOf(verb, namespace, resource, rule.resourceNames?.[0])));
    return this.once(`some/${namespace}/${resource}`, () => allows("get") || allows("list"));
  }

  /** A node's permissions follow from the pods that it runs now, and do not extend to the past. */
  private isAllowed(attributes: Attributes): boolean {
    return nodeOf(this.user) === undefined && this.authorizer.authorize(this.user, attributes).allowed;
  }

  private once(key: string, decide: () => boolean): boolean {
    const decision = this.decisions.get(key) ?? decide();
    this.decisions.set(key, decision);
    return decision;
  }
}

function attributesOf(verb: string, namespace: string, qualified: string, name?: string): Attributes {
  const [resource = "", ...group] = qualified.split(".");
  return { verb, group: group.join("."), resource, namespace: namespace || undefined, name };
}
