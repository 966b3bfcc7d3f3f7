import type { Secret } from "@trireme/api";
import { ACME_ISSUED, type IngressPlan } from "@trireme/contracts";

/** A Secret that needs a certificate for these hosts. */
export interface WantedCertificate {
  readonly namespace: string;
  readonly secret: string;
  readonly hosts: readonly string[];
}

/** The certificate currently stored in a Secret. */
export interface PresentCertificate {
  readonly hosts: readonly string[];
  readonly fromMs: number;
  readonly toMs: number;
}

/** Returns the certificates requested by ACME-annotated Ingresses. Skips wildcards, which HTTP-01 cannot validate. */
export function wantedCertificates({ certificates }: IngressPlan): WantedCertificate[] {
  const own = certificates.filter(({ host, isAutomatic }) => isAutomatic && !host.includes("*"));
  const groups = Map.groupBy(own, ({ namespace, secret }) => `${namespace}/${secret}`);
  return [...groups.values()].map((group) => {
    const { namespace, secret } = group[0]!;
    return { namespace, secret, hosts: group.map(({ host }) => host).toSorted() };
  });
}

/** Returns when to order the next certificate (epoch milliseconds), or undefined for a user-managed Secret. */
export function dueAt(
  { hosts }: WantedCertificate,
  secret: Secret | undefined,
  present: PresentCertificate | undefined,
  directory: string,
): number | undefined {
  const issuer = secret?.metadata.annotations?.[ACME_ISSUED];
  if (secret !== undefined && issuer === undefined) return undefined;
  // Reissue if the issuer has changed, e.g. from a staging CA that browsers do not trust.
  if (issuer !== directory) return 0;
  if (present === undefined || hosts.some((host) => !present.hosts.includes(host))) return 0;
  // Leaves a third of the lifetime for retries.
  return present.fromMs + ((present.toMs - present.fromMs) * 2) / 3;
}
