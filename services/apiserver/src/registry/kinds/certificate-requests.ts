import {
  CERTIFICATESIGNINGREQUESTS,
  type CertificateSigningRequest,
  type CertificateSigningRequestCondition,
  type CertificateSigningRequestStatus,
  type KubeObject,
  type Resource,
  findCondition,
  invalidObject,
} from "@trireme/api";
import { deepEqual } from "../equality.ts";
import { rfc3339 } from "../metadata.ts";
import { type Strategy, type StrategyContext, fieldsAt } from "./strategy.ts";

const DECISIONS = ["Approved", "Denied"];

export const certificateRequests: Strategy<CertificateSigningRequest> = {
  fields: fieldsAt("spec.signerName"),
  scope: (incoming, { spec }) => ({ ...incoming, spec }),
  statusWriters: { approval: statusWriter("approval"), status: statusWriter("status") },
  beforeWrite: stampRequest,
};

/** `approval` may change the conditions, and `status` the certificate and the conditions other than decisions. */
function statusWriter(subresource: "approval" | "status") {
  return (sent: KubeObject, stored: KubeObject): CertificateSigningRequest => {
    const incoming = sent as CertificateSigningRequest;
    const current = stored as CertificateSigningRequest;
    const { certificate } = (subresource === "approval" ? current : incoming).status ?? {};
    const { conditions } = incoming.status ?? {};
    const status = { ...(conditions && { conditions }), ...(certificate && { certificate }) };
    checkStatus(incoming.metadata.name, status, current.status ?? {}, subresource);
    return { ...incoming, spec: current.spec, status };
  };
}

/** Throws Invalid for changes that Kubernetes' `ValidateCertificateSigningRequestUpdate` rejects. */
function checkStatus(
  name: string,
  next: CertificateSigningRequestStatus,
  current: CertificateSigningRequestStatus,
  subresource: string,
): void {
  const refuse = (field: string, why: string): never => {
    const error = { field: `status.${field}`, reason: "FieldValueForbidden", message: `Forbidden: ${why}` } as const;
    throw invalidObject(CERTIFICATESIGNINGREQUESTS as Resource, name, [error]);
  };
  const has = ({ conditions = [] }: CertificateSigningRequestStatus, type: string): boolean =>
    findCondition({ conditions }, type) !== undefined;
  for (const type of [...DECISIONS, "Failed"]) {
    if (has(current, type) && !has(next, type)) {
      refuse("conditions", `updates may not remove a condition of type "${type}"`);
    }
    if (subresource === "status" && DECISIONS.includes(type) && has(next, type) && !has(current, type)) {
      refuse("conditions", `updates may not add a condition of type "${type}"`);
    }
  }
  if (DECISIONS.every((type) => has(next, type))) {
    refuse("conditions", "Approved and Denied conditions are mutually exclusive");
  }
  if (current.certificate !== undefined && next.certificate !== current.certificate) {
    refuse("certificate", "updates may not modify existing certificate content");
  }
}

/** Records the requesting user on a new CSR, and sets the timestamps of changed conditions. */
function stampRequest(
  next: CertificateSigningRequest,
  current: CertificateSigningRequest | undefined,
  { user, nowMs }: StrategyContext,
): CertificateSigningRequest {
  if (current === undefined) {
    const { username: _n, uid: _u, groups: _g, extra: _e, ...spec } = next.spec;
    const uid = user.uid === undefined ? {} : { uid: user.uid };
    const extra = user.extra === undefined ? {} : { extra: user.extra };
    return { ...next, spec: { ...spec, username: user.name, groups: [...user.groups], ...uid, ...extra } };
  }
  const { conditions } = next.status ?? {};
  if (conditions === undefined) return next;
  const now = rfc3339(nowMs);
  const stamped = conditions.map((condition): CertificateSigningRequestCondition => {
    const before = findCondition(current.status, condition.type);
    if (before !== undefined && deepEqual(before, condition)) return condition;
    const changedAt = before && before.status === condition.status ? (before.lastTransitionTime ?? now) : now;
    return { lastUpdateTime: now, lastTransitionTime: changedAt, ...condition };
  });
  return { ...next, status: { ...next.status, conditions: stamped } };
}
