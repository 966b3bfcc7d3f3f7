import type { Secret } from "@trireme/api";
import { backoffDelay } from "@trireme/base";
import { ACME_ISSUED, type IngressPlan, sharedCertificates } from "@trireme/contracts";

/** A Secret that needs a certificate for these hosts. */
export interface WantedCertificate {
  readonly namespace: string;
  readonly secret: string;
  readonly hosts: readonly string[];
  /** Set for a shared certificate, which is validated by DNS-01. */
  readonly isShared?: true;
}

/** The certificate currently stored in a Secret. */
export interface PresentCertificate {
  readonly hosts: ReadonlySet<string>;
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
  if (present === undefined || hosts.some((host) => !present.hosts.has(host))) return 0;
  // Leaves a third of the lifetime for retries.
  return present.fromMs + ((present.toMs - present.fromMs) * 2) / 3;
}

export function wantedShared(names: readonly string[]): WantedCertificate[] {
  return sharedCertificates(names).map(({ host, namespace, secret }) => ({
    namespace,
    secret,
    hosts: [host],
    isShared: true,
  }));
}

/** Returns until when a shared certificate makes an order needless: until half of the time for its renewal is over. */
export function coveredUntil(shared: PresentCertificate | undefined): number {
  return shared === undefined ? 0 : shared.toMs - (shared.toMs - shared.fromMs) / 6;
}

/** Let's Encrypt allows five failed validations of a name per hour. */
const BACKOFF = {
  /** Delays every order. */
  any: { baseMs: 60_000, maxMs: 6 * 3_600_000 },
  /** Delays orders while the probe fails. They are still tried, since a server may be unable to reach its own name. */
  blind: { baseMs: 30 * 60_000, maxMs: 6 * 3_600_000 },
};

/** The failed orders of a certificate. The counts are separate, so that a late DNS change meets no backoff. */
export type Failures = Partial<Record<keyof typeof BACKOFF, { readonly count: number; readonly retryAt: number }>>;

export function withFailure(failures: Failures, kind: keyof Failures, now: number): Failures {
  const count = failures[kind]?.count ?? 0;
  return { ...failures, [kind]: { count: count + 1, retryAt: now + backoffDelay(BACKOFF[kind], count) } };
}

/** Returns the earliest time of the next order. `isBlind` is true while the probe fails. */
export function retryAt({ any, blind }: Failures, isBlind: boolean): number {
  return Math.max(any?.retryAt ?? 0, isBlind ? (blind?.retryAt ?? 0) : 0);
}
