/** Events of `audit.k8s.io/v1`, and the API that searches them. */
import { parseTime } from "@trireme/api";

export const AUDIT_LEVELS = ["None", "Metadata", "Request", "RequestResponse"] as const;
export const AUDIT_STAGES = ["RequestReceived", "ResponseStarted", "ResponseComplete", "Panic"] as const;

export type AuditLevel = (typeof AUDIT_LEVELS)[number];
export type AuditStage = (typeof AUDIT_STAGES)[number];

export interface AuditUser {
  readonly username: string;
  readonly groups: readonly string[];
  readonly uid?: string | undefined;
  readonly extra?: Readonly<Record<string, readonly string[]>> | undefined;
}

export interface AuditObjectRef {
  readonly resource: string;
  readonly namespace?: string | undefined;
  readonly name?: string | undefined;
  readonly apiGroup?: string | undefined;
  readonly apiVersion?: string | undefined;
  readonly subresource?: string | undefined;
}

export interface AuditEvent {
  readonly kind: "Event";
  readonly apiVersion: "audit.k8s.io/v1";
  readonly level: AuditLevel;
  readonly auditID: string;
  readonly stage: AuditStage;
  readonly requestURI: string;
  readonly verb: string;
  readonly user: AuditUser;
  readonly impersonatedUser?: AuditUser | undefined;
  readonly sourceIPs: readonly string[];
  readonly userAgent?: string | undefined;
  readonly objectRef?: AuditObjectRef | undefined;
  readonly responseStatus?: { readonly code: number; readonly reason?: string | undefined } | undefined;
  readonly requestObject?: unknown;
  readonly responseObject?: unknown;
  readonly requestReceivedTimestamp: string;
  readonly stageTimestamp: string;
  readonly annotations: Readonly<Record<string, string>>;
}

/** Searches the logs of all servers. The query parameters are the fields of {@link AuditQuery}. */
export const AUDIT_PATH = "/trireme/v1/audit";

export interface AuditQuery {
  /** The authenticated or the impersonated user. */
  readonly user?: string | undefined;
  readonly verb?: string | undefined;
  /** `pods` includes the subresources, `pods/exec` selects one. */
  readonly resource?: string | undefined;
  readonly namespace?: string | undefined;
  readonly name?: string | undefined;
  readonly refused?: boolean | undefined;
  /** Milliseconds since the epoch. */
  readonly since?: number | undefined;
  readonly until?: number | undefined;
  readonly limit: number;
}

export interface AuditSearchResult {
  /** The newest matching events, oldest first. */
  readonly events: readonly AuditEvent[];
  /** Whether older matching events were left out. */
  readonly truncated: boolean;
  /** Reasons why events may be missing, such as an unreachable server. */
  readonly problems: readonly string[];
}

/** Whether an HTTP status code reports failed authentication or missing permission. */
export function isRefusal(code: number | undefined): boolean {
  return code === 401 || code === 403;
}

export function matchesAuditQuery(event: AuditEvent, query: AuditQuery): boolean {
  const { resource, subresource, namespace, name } = event.objectRef ?? {};
  const isAmong = (wanted: string | undefined, ...values: (string | undefined)[]): boolean =>
    wanted === undefined || values.includes(wanted);
  const time = parseTime(event.stageTimestamp) ?? 0;
  return (
    isAmong(query.user, event.user.username, event.impersonatedUser?.username) &&
    isAmong(query.verb, event.verb) &&
    isAmong(query.resource, resource, `${resource}/${subresource}`) &&
    isAmong(query.namespace, namespace) &&
    isAmong(query.name, name) &&
    (query.refused !== true || isRefusal(event.responseStatus?.code)) &&
    time >= (query.since ?? -Infinity) &&
    time <= (query.until ?? Infinity)
  );
}
