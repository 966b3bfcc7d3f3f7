import { NAMESPACES, type PolicyRule } from "@trireme/api";
import { qualifiedResource } from "@trireme/history";
import type { Authorizer } from "../auth/authorizer.ts";
import { ruleAllows } from "../auth/rbac/rules.ts";
import type { Attributes } from "../request/policy.ts";
import { type User, nodeNameOfUser } from "../request/user.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import { formerRules } from "./former-rules.ts";
import type { Row } from "./records.ts";
import type { Segment, Segments } from "./segments.ts";

/** Events are served in two groups. */
const EVENTS = ["events", "events.events.k8s.io"];

/** Decides which entries a user may read, during one request. */
export class Reader {
  private readonly user: User;
  private readonly authorizer: Authorizer;
  private readonly cache: WatchCache;
  private readonly segments: Segments;
  private readonly decisions = new Map<string, boolean>();
  /** The user's rules in deleted namespaces, by their uid. */
  private readonly former = new Map<string, readonly PolicyRule[]>();

  constructor(user: User, authorizer: Authorizer, cache: WatchCache, segments: Segments) {
    this.user = user;
    this.authorizer = authorizer;
    this.cache = cache;
    this.segments = segments;
  }

  /** Returns the rows that the user may see: with `list` on their resource, or `get` on their object. */
  async visible(rows: readonly Row[]): Promise<Row[]> {
    const visible: Row[] = [];
    for (const row of rows) {
      if (this.maySee(row)) visible.push(row);
      else if (this.isReplaced(row) && !this.former.has(row.namespaceUid)) {
        this.former.set(row.namespaceUid, await formerRules(this.segments, this.authorizer.source, this.user, row));
        if (this.maySee(row)) visible.push(row);
      }
    }
    return visible;
  }

  /** Whether the user may read the objects of a change that {@link visible} has returned. */
  mayGet(row: Row): boolean {
    const { object } = row.entry;
    const resource = qualifiedResource(object);
    return this.mayReadSome(row.namespace, resource) && this.mayOn(row, "get", resource, object.name);
  }

  /** Returns false if the user may see no entry of a segment. */
  maySeeSome({ stream: { source, namespace }, summary }: Segment): boolean {
    if (source === "event") return this.mayListEvents(namespace);
    return summary === undefined || [...summary.resources].some((resource) => this.mayReadSome(namespace, resource));
  }

  mayListEvents(namespace: string): boolean {
    return EVENTS.some((resource) => this.may("list", namespace, resource));
  }

  private maySee(row: Row): boolean {
    if (row.entry.type === "event") return EVENTS.some((resource) => this.mayOn(row, "list", resource));
    return this.mayOn(row, "list", qualifiedResource(row.entry.object)) || this.mayGet(row);
  }

  /** A new namespace with the name of a deleted one may belong to another tenant, so its RoleBindings do not suffice. */
  private mayOn(row: Row, verb: string, resource: string, name?: string): boolean {
    if (!this.may(verb, row.namespace, resource, name)) return false;
    if (!this.isReplaced(row) || this.may(verb, "", resource, name)) return true;
    const attributes = attributesOf(verb, row.namespace, resource, name);
    return this.former.get(row.namespaceUid)?.some((rule) => ruleAllows(rule, attributes)) === true;
  }

  private isReplaced({ namespace, namespaceUid }: Row): boolean {
    return namespace !== "" && this.cache.of(NAMESPACES).get(namespace)?.object.metadata.uid !== namespaceUid;
  }

  private may(verb: string, namespace: string, resource: string, name?: string): boolean {
    // A node's permissions follow from the pods that it runs now, and do not extend to the past.
    if (nodeNameOfUser(this.user) !== undefined) return false;
    const decide = (): boolean =>
      this.authorizer.authorize(this.user, attributesOf(verb, namespace, resource, name)).allowed;
    return name === undefined ? this.once(`${verb}/${namespace}/${resource}`, decide) : decide();
  }

  /** Whether a rule allows reading at least one object. */
  private mayReadSome(namespace: string, resource: string): boolean {
    const allows = (rule: PolicyRule): boolean =>
      ["get", "list"].some((verb) =>
        ruleAllows(rule, attributesOf(verb, namespace, resource, rule.resourceNames?.[0])),
      );
    return this.once(`some/${namespace}/${resource}`, () =>
      this.authorizer.rulesOf(this.user, namespace).rules.some(allows),
    );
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
