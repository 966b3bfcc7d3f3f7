import type { Ingress } from "@trireme/api";
import { usesAcme } from "./class.ts";
import { type HostPattern, parseHostPattern, wildcardOf } from "./text.ts";

/** A reference to the TLS Secret for a host. */
export interface IngressCertificate {
  readonly host: HostPattern;
  readonly namespace: string;
  readonly secret: string;
  /** Whether the certificate is issued automatically through ACME. */
  readonly isAutomatic: boolean;
}

/** Maximum number of Secrets per namespace. Each needs a watch on every node, and watches per node are limited. */
const MAX_SECRETS = 250;
/** Maximum number of hosts with a certificate per namespace. Controllers and agents check each in every pass. */
const MAX_CERTIFIED_HOSTS = 10_000;

type Report = (ingress: Ingress, reason: string, message: string) => void;

/** Collects the Secrets and certificates of Ingresses, up to the limits of each namespace. */
export class SecretPlanner {
  private readonly report: Report;
  private readonly certificates = new Map<HostPattern, IngressCertificate>();
  private readonly tlsHosts = new Set<string>();
  /** Names of the Secrets in use, by namespace. */
  private readonly secrets = new Map<string, Set<string>>();
  /** The number of hosts in `certificates`, by namespace. */
  private readonly certifiedHosts = new Map<string, number>();

  constructor(report: Report) {
    this.report = report;
  }

  listCertificates(): IngressCertificate[] {
    return [...this.certificates.values()];
  }

  hasTls(host: HostPattern): boolean {
    return this.tlsHosts.has(host) || this.tlsHosts.has(wildcardOf(host));
  }

  /** Registers an Ingress's TLS hosts and certificates. A `spec.tls` entry without hosts covers all of its hosts. */
  addTls(ingress: Ingress, all: readonly HostPattern[]): void {
    const { namespace = "" } = ingress.metadata;
    const isAutomatic = usesAcme(ingress);
    let count = this.certifiedHosts.get(namespace) ?? 0;
    let isOverLimit = false;
    for (const { hosts = [], secretName: secret } of ingress.spec?.tls ?? []) {
      for (const host of hosts.length === 0 ? all : hosts.flatMap((text) => parseHostPattern(text) ?? [])) {
        this.tlsHosts.add(host);
        if (!secret || this.certificates.has(host)) continue;
        if (count >= MAX_CERTIFIED_HOSTS) isOverLimit = true;
        else if (this.addSecret(ingress, secret, "CertificateUnavailable")) {
          this.certificates.set(host, { host, namespace, secret, isAutomatic });
          count++;
        }
      }
    }
    this.certifiedHosts.set(namespace, count);
    if (isOverLimit) {
      const message = `a namespace may have certificates for at most ${MAX_CERTIFIED_HOSTS} hosts`;
      this.report(ingress, "CertificateUnavailable", message);
    }
  }

  /** Records a Secret as in use. Returns false if that would exceed the per-namespace limit. */
  addSecret(ingress: Ingress, secret: string, reason: string): boolean {
    const { namespace = "" } = ingress.metadata;
    const names = this.secrets.get(namespace) ?? new Set();
    if (names.size < MAX_SECRETS) this.secrets.set(namespace, names.add(secret));
    if (names.has(secret)) return true;
    const message = `Secret ${secret} is ignored: the Ingresses of a namespace may use at most ${MAX_SECRETS} Secrets`;
    this.report(ingress, reason, message);
    return false;
  }
}
