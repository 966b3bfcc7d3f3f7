import { BINDINGS, type Resource, REVIEW_RESOURCES, groupResource, parseFieldSelector } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { Authorizer } from "../auth/authorizer.ts";
import { impersonated, impersonationRights } from "../auth/impersonation.ts";
import { checkFenceIdentity } from "../registry/fence.ts";
import { type Attributes, type Decision, forbiddenMessage, forbiddenPath } from "../request/policy.ts";
import type { Caller, Target } from "../request/request.ts";
import type { User } from "../request/user.ts";
import type { ConsistentReads } from "../storage/consistent-reads.ts";
import { isStreamKind } from "../egress/pod-streams.ts";

export type Selectors = Pick<Attributes, "fieldSelector" | "labelSelector">;

/**
 * Authorizes requests. A request is denied only after the cache has caught up, since another server may have just
 * written the role that allows it.
 */
export class AccessControl {
  private readonly authorizer: Authorizer;
  private readonly reads: ConsistentReads;

  constructor(authorizer: Authorizer, reads: ConsistentReads) {
    this.authorizer = authorizer;
    this.reads = reads;
  }

  /** Throws Forbidden unless the request is authorized. A list may be allowed only because of its selectors. */
  async authorize(caller: Caller, verb: string, target: Target, selectors?: Selectors): Promise<void> {
    checkFenceIdentity(caller.actor ?? caller.user, caller.fence);
    if (isCreateOnly(target.resource) && !target.resource.verbs.includes(verb)) {
      throw new TriremeError("MethodNotAllowed", "the server does not allow this method on the requested resource");
    }
    await this.authorizeAttributes(caller, attributesOf(verb, target, selectors));
    // WebSocket clients open streams with GET. Also require `create`, so that read access does not grant exec.
    if (isStreamKind(target.subresource) && verb !== "create") await this.authorize(caller, "create", target);
  }

  /** Authorizes a request ahead of time. Returns a function that throws Forbidden if the request was denied. */
  async prepare(user: User, verb: string, target: Target): Promise<() => void> {
    const attributes = attributesOf(verb, target);
    const decision = await this.decide(user, attributes);
    return () => refuse(user, attributes, decision);
  }

  async allows(user: User, verb: string, target: Target): Promise<boolean> {
    return (await this.decide(user, attributesOf(verb, target))).allowed;
  }

  /** Throws Forbidden unless the user has a permission. */
  async authorizeAttributes({ user, permissions }: Caller, attributes: Attributes): Promise<void> {
    refuse(user, attributes, await this.decide(user, attributes));
    permissions?.push(() => this.decide(user, attributes));
  }

  /** Throws Forbidden unless the user may use an HTTP method on a non-resource path. */
  async authorizePath(user: User, method: string, path: string): Promise<void> {
    const verb = method === "HEAD" ? "get" : method.toLowerCase();
    if (!(await this.decidePath(user, verb, path)).allowed) throw forbiddenPath(user, verb, path);
  }

  /** Throws Forbidden if the user may change nothing. Call it before reading a body that names its own targets. */
  async authorizeAnyWrite(user: User): Promise<void> {
    if ((await this.onFreshState(() => this.authorizer.authorizeAnyWrite(user))).allowed) return;
    throw new TriremeError("Forbidden", `User "${user.name}" cannot patch or update any resource`, {
      fix: "ask an administrator for a role that can write, such as edit",
    });
  }

  decide(user: User, attributes: Attributes): Promise<Decision> {
    return this.onFreshState(() => this.authorizer.authorize(user, attributes));
  }

  decidePath(user: User, verb: string, path: string): Promise<Decision> {
    return this.onFreshState(() => this.authorizer.authorizePath(user, verb, path));
  }

  /** Returns a Caller that acts as `user`. Throws Forbidden unless the caller may impersonate that user. */
  async impersonate(caller: Caller, user: User): Promise<Caller> {
    for (const wanted of impersonationRights(user)) {
      await this.authorizeAttributes(caller, wanted);
    }
    return { ...caller, user: impersonated(user), actor: caller.actor ?? caller.user };
  }

  private async onFreshState(decide: () => Decision): Promise<Decision> {
    const decision = decide();
    if (decision.allowed) return decision;
    // If the store is unavailable, keep the denial based on the cached state.
    const isFresh = await this.reads.fresh().catch(() => false);
    return isFresh ? decide() : decision;
  }
}

/** Whether a resource is a review or a binding, which is handled but not stored. */
export function isCreateOnly(resource: Resource): boolean {
  return resource === BINDINGS || REVIEW_RESOURCES.includes(resource);
}

function attributesOf(
  verb: string,
  { resource, served = resource, namespace, name, subresource }: Target,
  { fieldSelector, labelSelector }: Selectors = {},
): Attributes {
  const fields = selectedFields(fieldSelector);
  return {
    verb,
    // Authorize against the requested group: Events are served in two API groups.
    group: served.group,
    resource: resource.resource,
    subresource,
    // As in Kubernetes, a Namespace is authorized within its own namespace, so a RoleBinding there may grant access to
    // it.
    namespace: resource.namespaced ? namespace : groupResource(resource) === "namespaces" ? name : undefined,
    name: name ?? fields.get("metadata.name"),
    nodeName: fields.get("spec.nodeName"),
    fieldSelector,
    labelSelector,
  };
}

/** Returns the selector's exact-match requirements. Empty for a malformed selector, which is rejected later. */
function selectedFields(fieldSelector: string | undefined): ReadonlyMap<string, string> {
  if (fieldSelector === undefined || fieldSelector === "") return new Map();
  try {
    const requirements = parseFieldSelector(fieldSelector).filter((one) => one.op === "=");
    return new Map(requirements.map((one) => [one.field, one.value]));
  } catch {
    return new Map();
  }
}

function refuse(user: User, attributes: Attributes, decision: Decision): void {
  if (decision.allowed) return;
  const { group, resource, name } = attributes;
  throw new TriremeError("Forbidden", forbiddenMessage(user, attributes, decision.reason), {
    details: { group, kind: resource, ...(name === undefined ? {} : { name }) },
  });
}
