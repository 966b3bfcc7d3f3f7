import type { IngressPlan, Secret } from "@trireme/api";

/** Annotation on the Secrets that this controller writes: the issuer's directory. It never replaces user-managed Secrets. */
export const ISSUED = "trireme.dev/acme";

/** A Secret that needs a certificate for these hosts. */
export interface WantedCertificate {
  readonly namespace: string;
  readonly secret: string;
  readonly hosts: readonly string[];
}

/** The certificate that a Secret has. */
export interface PresentCertificate {
  readonly hosts: readonly string[];
  readonly fromMs: number;
  readonly toMs: number;
}

/** Returns the Secrets of Ingresses with an annotation for ACME. A wildcard cannot be validated over HTTP. */
export function wantedCertificates({ certificates }: IngressPlan): WantedCertificate[] {
  const own = certificates.filter(({ host, isAutomatic }) => isAutomatic && !host.includes("*"));
  const groups = Map.groupBy(own, ({ namespace, secret }) => `${namespace}/${secret}`);
  return [...groups.values()].map((group) => {
    const { namespace, secret } = group[0]!;
    return { namespace, secret, hosts: group.map(({ host }) => host).toSorted() };
  });
}

/** Returns the time at which a certificate must be ordered, ms; undefined if the Secret belongs to a user. */
export function dueAt(
  { hosts }: WantedCertificate,
  secret: Secret | undefined,
  present: PresentCertificate | undefined,
  directory: string,
): number | undefined {
  const issuer = secret?.metadata.annotations?.[ISSUED];
  if (secret !== undefined && issuer === undefined) return undefined;
  // A staging issuer may have signed the certificate, and browsers reject those.
  if (issuer !== directory) return 0;
  if (present === undefined || hosts.some((host) => !present.hosts.includes(host))) return 0;
  // Leaves a third of the lifetime for retries.
  return present.fromMs + ((present.toMs - present.fromMs) * 2) / 3;
}
