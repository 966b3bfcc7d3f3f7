import { randomUUID } from "node:crypto";
import { HTTP_STATUS, type KubeObject, formatMicroTime } from "@trireme/api";
import { type AuditPolicy, evaluateAuditPolicy } from "@trireme/api-machinery";
import { type Clock, errorFrom } from "@trireme/base";
import {
  type AuditEvent,
  type AuditObjectRef,
  type AuditStage,
  type AuditUser,
  holderOf,
  instructionNamesOf,
  isRefusal,
} from "@trireme/contracts";
import type { OperationAudit, Target } from "../request/request.ts";
import type { StoredObject } from "../request/stored-object.ts";
import { ANONYMOUS, type User } from "../request/user.ts";

/** Larger or deeper bodies are left out of an event. */
const MAX_BODY_CHARACTERS = 32 * 1024;
const MAX_BODY_DEPTH = 100;

/** Limits for text that the client chooses. A name has at most 253 characters. */
const MAX_NAME_CHARACTERS = 256;
const MAX_URI_CHARACTERS = 1024;

/** The URI of an exec contains its command. */
const MAX_EXEC_URI_CHARACTERS = 16 * 1024;

/** Limits for the impersonated groups of a request that is served, and of any other. */
const MAX_GROUPS = 32;
const MAX_REFUSED_GROUPS = 2;

/** Matches query parameters whose names suggest a credential. */
const CREDENTIAL_PARAMETER = /([?&][^=&]{0,64}(?:token|password|secret)[^=&]{0,64}=)[^&]*/gi;

const TRUNCATED = "audit.k8s.io/truncated";

const CONFIDENTIAL_KINDS: ReadonlySet<unknown> = new Set(["Secret", "SecretList", "List", "TokenReview"]);

export interface AuditSink {
  readonly server: string;
  readonly clock: Clock;
  policy(): AuditPolicy;
  write(event: AuditEvent): void;
}

/** The attributes of a request that are known before authentication. */
export interface RequestOrigin {
  /** Path and query. For gRPC, the path is that of the method. */
  readonly uri: string;
  readonly sourceIp: string | undefined;
  readonly userAgent: string | undefined;
}

/** Collects the attributes of one request while it is served, and writes an event for each stage. */
export class RequestAudit implements OperationAudit {
  user: User = ANONYMOUS;
  /** The user that the request tries to impersonate, whether or not that is allowed. */
  impersonated: User | undefined;
  private readonly sink: AuditSink;
  private readonly origin: RequestOrigin;
  private readonly receivedAt: number;
  /** Read once, so that the request that changes the policy is logged under the previous one. */
  private readonly policy: AuditPolicy;
  private id: string | undefined;
  private verb: string;
  private objectRef: AuditObjectRef | undefined;
  private bodies: { request?: unknown; response?: unknown } = {};
  private isReceived = false;
  /** Annotations that describe a member's write. If set, the request is logged under any policy. */
  private memberWrite: Record<string, string> | undefined;

  constructor(sink: AuditSink, origin: RequestOrigin, verb: string) {
    this.sink = sink;
    this.origin = origin;
    this.verb = verb;
    this.receivedAt = sink.clock.now();
    this.policy = sink.policy();
  }

  /** Begins the audit of a request that arrives inside of this one, from the same user. */
  nested(uri: string, verb: string): RequestAudit {
    const audit = new RequestAudit(this.sink, { ...this.origin, uri }, verb);
    audit.user = this.user;
    audit.impersonated = this.impersonated;
    return audit;
  }

  /** Sets the verb and the object of a resource request. Only the first call has an effect. */
  received(verb = this.verb, objectRef?: AuditObjectRef): void {
    if (this.isReceived) return;
    this.isReceived = true;
    this.verb = verb;
    this.objectRef = objectRef;
    this.write("RequestReceived", undefined);
  }

  requestBody(body: unknown): void {
    // The policy selects by path, but a client may send such an object to any path.
    const kind = (body as Partial<KubeObject> | null | undefined)?.kind;
    this.bodies.request = CONFIDENTIAL_KINDS.has(kind) ? { kind, metadata: { name: nameOf(body) } } : body;
  }

  responseBody(body: unknown, previous?: StoredObject): void {
    this.bodies.response = body;
    const { member } = this.user;
    if (member && previous) this.memberWrite = describeMemberWrite(member.scope, body as KubeObject, previous.object);
  }

  /** Records the start of a long-running response, so that an open session is already in the log. */
  started(code: number): void {
    this.write("ResponseStarted", { code });
  }

  completed(code: number): void {
    this.received();
    this.write("ResponseComplete", { code });
  }

  /** Records an error without its message, which may quote the body. */
  failed(thrown: unknown): void {
    const reason = errorFrom(thrown).code;
    this.received();
    this.write("ResponseComplete", { code: HTTP_STATUS[reason], reason });
  }

  private write(stage: AuditStage, responseStatus: AuditEvent["responseStatus"]): void {
    const { user, verb, objectRef, origin, sink } = this;
    if (responseStatus === undefined && this.policy.omitStages?.includes(stage) === true) return;
    const path = origin.uri.split("?", 1)[0]!;
    const rule = evaluateAuditPolicy(this.policy, { user, verb, path, objectRef });
    const isWanted = rule.level !== "None" && !rule.omitStages.includes(stage);
    if (!isWanted && !isRefusal(responseStatus?.code) && this.memberWrite === undefined) return;
    const level = isWanted ? rule.level : "Metadata";
    const annotations: Record<string, string> = { "trireme.dev/server": sink.server, ...this.memberWrite };
    const bounded = (body: unknown): unknown => {
      const logged = rule.omitManagedFields ? withoutManagedFields(body) : body;
      if (logged === undefined || isLoggable(logged)) return logged;
      annotations[TRUNCATED] = "true";
      return undefined;
    };
    // The query of a proxied request belongs to the application, and may contain its credentials.
    const uri = objectRef?.subresource === "proxy" ? path : origin.uri.replaceAll(CREDENTIAL_PARAMETER, "$1REDACTED");
    // Only a request that has succeeded is known to be authorized.
    const isServed = (responseStatus?.code ?? Infinity) < 400;
    const maxUri = isServed && objectRef?.subresource === "exec" ? MAX_EXEC_URI_CHARACTERS : MAX_URI_CHARACTERS;
    const maxGroups = isServed ? MAX_GROUPS : MAX_REFUSED_GROUPS;
    if (uri.length > maxUri || (this.impersonated?.groups.length ?? 0) > maxGroups) annotations[TRUNCATED] = "true";
    sink.write({
      kind: "Event",
      apiVersion: "audit.k8s.io/v1",
      level,
      auditID: (this.id ??= randomUUID()),
      stage,
      requestURI: uri.slice(0, maxUri),
      verb: clip(verb)!,
      user: userInfo(user),
      impersonatedUser: this.impersonated && impersonatedInfo(this.impersonated, maxGroups),
      sourceIPs: origin.sourceIp === undefined ? [] : [origin.sourceIp],
      userAgent: clip(origin.userAgent),
      objectRef: objectRef && this.named(objectRef),
      responseStatus,
      requestObject: level === "Metadata" ? undefined : bounded(this.bodies.request),
      responseObject: level === "RequestResponse" ? bounded(this.bodies.response) : undefined,
      requestReceivedTimestamp: formatMicroTime(this.receivedAt),
      stageTimestamp: formatMicroTime(sink.clock.now()),
      annotations,
    });
  }

  /** The path of a create has no name, so it is taken from the bodies. */
  private named(ref: AuditObjectRef): AuditObjectRef {
    const name = ref.name ?? nameOf(this.bodies.response) ?? nameOf(this.bodies.request);
    const fields = Object.entries({ ...ref, name }).map(([key, text]) => [key, clip(text)]);
    return Object.fromEntries(fields) as AuditObjectRef;
  }
}

export function objectRefOf({ resource, served = resource, namespace, name, subresource }: Target): AuditObjectRef {
  const apiGroup = served.group === "" ? undefined : served.group;
  return { resource: resource.resource, namespace, name, apiGroup, apiVersion: served.version, subresource };
}

/** Describes a change of the lock's holder or of the members' instructions. Returns undefined for a heartbeat. */
function describeMemberWrite(scope: string, object: KubeObject, old: KubeObject): Record<string, string> | undefined {
  const { name, annotations: after = {} } = object.metadata;
  if (name === scope && holderOf(object) !== holderOf(old)) return { "trireme.dev/primary": holderOf(object) ?? "" };
  if (!instructionNamesOf(scope).includes(name)) return undefined;
  const before = old.metadata.annotations ?? {};
  const changed = Object.keys({ ...before, ...after }).filter((key) => before[key] !== after[key]);
  return changed.length === 0 ? undefined : { "trireme.dev/changed": clip(changed.join())! };
}

function userInfo({ name, uid, groups, extra }: User): AuditUser {
  return { username: name, uid, groups, extra };
}

function impersonatedInfo({ name, groups }: User, maxGroups: number): AuditUser {
  return { username: clip(name)!, groups: groups.slice(0, maxGroups).map((group) => clip(group)!) };
}

function clip(text: string | undefined): string | undefined {
  return text?.slice(0, MAX_NAME_CHARACTERS);
}

function nameOf(body: unknown): string | undefined {
  const name: unknown = (body as Partial<KubeObject> | null | undefined)?.metadata?.name;
  return typeof name === "string" ? name : undefined;
}

/** Checks the depth first: JSON.stringify throws on a body that is very deep, or cyclic because of a YAML alias. */
function isLoggable(body: unknown): boolean {
  const isShallow = (value: unknown, depth: number): boolean =>
    typeof value !== "object" ||
    value === null ||
    (depth > 0 && Object.values(value).every((inner) => isShallow(inner, depth - 1)));
  return isShallow(body, MAX_BODY_DEPTH) && JSON.stringify(body).length <= MAX_BODY_CHARACTERS;
}

function withoutManagedFields(body: unknown): unknown {
  const object = body as Partial<KubeObject> | null | undefined;
  if (object?.metadata?.managedFields === undefined) return body;
  return { ...object, metadata: { ...object.metadata, managedFields: undefined } };
}
