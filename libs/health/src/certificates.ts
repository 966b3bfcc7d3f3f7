/** The state of each host's certificate, and the alerts about certificates. */
import { type HostCertificate, formatTime } from "@trireme/api";
import { sh } from "@trireme/diagnosis";
import type { Context, Finding, HealthFacts, ServedHost } from "./facts.ts";
import { bounded, listed, quoted } from "./text.ts";

/** How long a certificate may be due without a failed order. */
const ORDER_MS = 600_000;
/** A certificate is expiring for this time, or for a sixth of a short lifetime. Renewals are due earlier. */
const EXPIRING_MS = 14 * 86_400_000;
/** Another controller, such as cert-manager, may be replacing the certificate. */
const REPLACEMENT_MS = 60_000;
const MAX = { hosts: 100, text: 200 };

type Facts = Pick<HealthFacts, "certificates" | "now" | "servedHosts">;

/** Returns the states for the report, problems first. */
export function hostCertificates(facts: Facts): HostCertificate[] {
  const rank = ({ host, state }: HostCertificate): string => `${state === "Valid"} ${host}`;
  return facts.servedHosts
    .map((served) => {
      const { message, state } = stateOf(facts, served);
      return { host: served.host, state, message: bounded(message, MAX.text) };
    })
    .toSorted((a, b) => (rank(a) < rank(b) ? -1 : 1))
    .slice(0, MAX.hosts);
}

function stateOf({ certificates, now }: Facts, served: ServedHost): Omit<HostCertificate, "host"> {
  const { certificate, hasSecret, host, isAutomatic, isOrdered, secret, sharedName } = served;
  const due = certificates.find((one) => one.secret === secret);
  const cause = due?.obstacle ?? (due?.error && quoted(due.error));
  if (certificate?.coversHost) {
    const { fromMs, toMs } = certificate;
    const day = formatTime(toMs).slice(0, 10);
    const renewal = cause ? `not renewed: ${cause}` : "renewed automatically";
    const own = isOrdered ? renewal : `from the secret ${secret}, which the cluster does not renew`;
    const source = sharedName === undefined ? own : `from the cluster's certificate for ${sharedName}`;
    if (now < fromMs) return { state: "Invalid", message: `it is not valid before ${formatTime(fromMs)}, ${source}` };
    if (now > toMs) return { state: "Expired", message: `on ${day}, ${source}` };
    if (toMs - now < Math.min(EXPIRING_MS, (toMs - fromMs) / 6))
      return { state: "Expiring", message: `on ${day}, ${source}` };
    return { state: "Valid", message: `until ${day}, ${source}` };
  }
  if (isOrdered && host.startsWith("*") && sharedName === undefined)
    return { state: "Pending", message: "an administrator must list this wildcard in ingress.acme-dns-names" };
  if (isOrdered) return { state: "Pending", message: cause ?? "it is being ordered" };
  if (certificate !== undefined)
    return { state: "Invalid", message: `the secret ${secret} has a certificate for other names` };
  if (hasSecret) return { state: "Invalid", message: `the secret ${secret} has no certificate with a matching key` };
  return {
    state: "None",
    message: isAutomatic ? "the cluster has no ACME issuer" : `none is ordered, and there is no secret ${secret}`,
  };
}

export function certificateFindings(context: Context): Finding[] {
  const { certificates, namespace, project, raised } = context;
  const overdue = certificates.map(({ secret, ingress, hosts, error }): Finding => ({
    id: `certificate/${secret}`,
    type: "CertificateFailed",
    severity: "Warning",
    summary: `the certificate for ${listed(hosts)} is overdue`,
    reason: error ? quoted(error) : (raised.get(`certificate/${secret}`)?.reason ?? "its order does not complete"),
    fix: project ? sh`tri why -p ${namespace}` : ingress && sh`tri why ${`ingress/${ingress}`} -n ${namespace}`,
    delayMs: error ? 0 : ORDER_MS,
  }));
  return [...overdue, ...context.servedHosts.flatMap((served) => replacementFinding(context, served) ?? [])];
}

/** Reports a user's certificate that expires or lacks its host. A Secret without a certificate is a fault of the route. */
function replacementFinding(facts: Facts, served: ServedHost): Finding | undefined {
  if (served.isOrdered || served.sharedName !== undefined || served.certificate === undefined) return undefined;
  const { message, state } = stateOf(facts, served);
  if (state === "Valid") return undefined;
  return {
    id: `certificate/${served.secret}`,
    type: "CertificateFailed",
    severity: "Warning",
    summary: `the certificate for ${served.host} must be replaced`,
    reason: state === "Invalid" ? message : `it ends ${message}`,
    delayMs: REPLACEMENT_MS,
  };
}
