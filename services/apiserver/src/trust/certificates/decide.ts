import { type CertificateSigningRequest, findCondition } from "@trireme/api";
import { type CertRequest, type ParsedRequest, nodeIdentities } from "@trireme/pki";
import type { HostRecord } from "../../auth/node/host-records.ts";

/** This cluster's signers: Kubernetes' signer names, backed by the CAs that the API trusts. */
const SIGNERS: Readonly<Record<string, { readonly usage: string; readonly authority: "ca" | "node-ca" }>> = {
  "kubernetes.io/kube-apiserver-client": { usage: "client auth", authority: "ca" },
  "kubernetes.io/kube-apiserver-client-kubelet": { usage: "client auth", authority: "node-ca" },
  "kubernetes.io/kubelet-serving": { usage: "server auth", authority: "node-ca" },
};

const COMMON_USAGES = ["digital signature", "key encipherment"];

/** Matches user and group names reserved for cluster components, whose certificates are issued on join or by `tri`. */
const RESERVED = /^(system:|nats:|kube-apiserver$)/;

const DAY_SECONDS = 24 * 60 * 60;
const MAX_DAYS = 365;

/** The certificate to issue and the name of the CA that signs it, or the reason for refusing the CSR. */
export type Signing =
  | { readonly subject: Omit<CertRequest, "ca">; readonly authority: "ca" | "node-ca" }
  | { readonly refusal: string };

/** Whether a CSR is waiting to be signed by one of the built-in signers. */
export function needsSigning({ spec, status }: CertificateSigningRequest): boolean {
  if (!Object.hasOwn(SIGNERS, spec.signerName) || status?.certificate !== undefined) return false;
  return (
    findCondition(status, "Approved") !== undefined &&
    !findCondition(status, "Denied") &&
    !findCondition(status, "Failed")
  );
}

/** Decides which certificate, if any, to issue for a CSR. `hosts` lists the machines that have joined. */
export function decideSigning(
  { spec }: CertificateSigningRequest,
  request: ParsedRequest,
  hosts: readonly HostRecord[],
): Signing {
  const { authority, usage } = SIGNERS[spec.signerName]!;
  const { usages = [], expirationSeconds = MAX_DAYS * DAY_SECONDS } = spec;
  if (!usages.includes(usage)) return { refusal: `usages did not contain ${usage}` };
  const other = usages.find((one) => one !== usage && !COMMON_USAGES.includes(one));
  if (other !== undefined) return { refusal: `usages must not contain ${other}` };
  const life = { days: Math.min(MAX_DAYS, expirationSeconds / DAY_SECONDS) };
  if (authority === "node-ca") return nodeSubject(request, spec.username ?? "", hosts, usage, life);
  const { cn, o } = request;
  if (cn === "") return { refusal: "subject common name is required" };
  const reserved = [cn, ...o].find((name) => RESERVED.test(name));
  if (reserved !== undefined) return { refusal: `the subject "${reserved}" is reserved for components of the cluster` };
  return { authority, subject: { cn, o, client: true, ...life } };
}

/** A node may only request a certificate for its own name and address. */
function nodeSubject(
  { cn, o, sans }: ParsedRequest,
  username: string,
  hosts: readonly HostRecord[],
  usage: string,
  life: { readonly days: number },
): Signing {
  const host = hosts.find((one) => cn === `system:node:${one.name}`);
  if (host === undefined) return { refusal: `subject common name must be system:node: and the name of a node` };
  if (username !== cn) return { refusal: `only "${cn}" may request this certificate, not "${username}"` };
  const [identity] = nodeIdentities(host.name, host.address);
  if (identity === undefined || o.length !== 1 || o[0] !== identity.o) {
    return { refusal: "subject organization is not system:nodes" };
  }
  const isServer = usage === "server auth";
  if (isServer && sans.length === 0) return { refusal: "DNS or IP subjectAltName is required" };
  const foreign = sans.find((san) => !isServer || !identity.sans.includes(san));
  if (foreign !== undefined) return { refusal: `subjectAltName "${foreign}" is not allowed` };
  const subject = { cn, o, ou: host.hostId, sans, ...(isServer ? { server: true } : { client: true }), ...life };
  return { authority: "node-ca", subject };
}

const HOUR_MS = 60 * 60_000;
/** How long CSRs are kept before they are garbage collected, as in Kubernetes. */
const DECIDED_MS = HOUR_MS;
const PENDING_MS = 24 * HOUR_MS;

/** Whether a CSR can be deleted: issued, denied or failed over an hour ago, or pending for over a day. */
export function isObsolete({ metadata, status }: CertificateSigningRequest, nowMs: number): boolean {
  const since = (time: string | undefined): number => nowMs - Date.parse(time ?? metadata.creationTimestamp ?? "");
  const { conditions = [] } = status ?? {};
  const decided = conditions.filter(({ type }) => ["Approved", "Denied", "Failed"].includes(type));
  if (decided.length === 0) return since(undefined) > PENDING_MS;
  // An approved CSR without a certificate is still waiting for its signer.
  const isWaiting = status?.certificate === undefined && decided.every(({ type }) => type === "Approved");
  const limit = isWaiting ? PENDING_MS : DECIDED_MS;
  return decided.every(({ lastUpdateTime }) => since(lastUpdateTime) > limit);
}
