/**
 * The certificates of `ingress.acme-dns-names`, which serve the hosts of all namespaces. No Ingress causes their order,
 * and their keys stay in kube-system. Pure.
 */
import type { IngressCertificate } from "./secrets.ts";
import { type HostPattern, parseHostPattern, wildcardOf } from "./text.ts";

/** The hook's path in a server's data directory. Only root on that machine can write it, and no user of the API. */
export const DNS_HOOK_FILE = "hooks/dns";

const NAMESPACE = "kube-system";
/** Leaves room for the prefixes of the Secret and of the TXT record. */
const MAX_NAME_LENGTH = 230;

export const isSharedName = (text: string): boolean =>
  text.length <= MAX_NAME_LENGTH && text.includes(".") && parseHostPattern(text) !== undefined;

export function sharedCertificates(names: readonly string[]): IngressCertificate[] {
  return names.map((name) => ({
    host: name as HostPattern,
    namespace: NAMESPACE,
    secret: name.startsWith("*") ? `acme-wildcard${name.slice(1)}` : `acme-dns.${name}`,
    isAutomatic: true,
  }));
}

/** Returns the shared certificate that covers a host. An exact name takes precedence over a wildcard. */
export function sharedCertificateOf(names: readonly string[], host: string): IngressCertificate | undefined {
  return sharedCertificates([host, wildcardOf(host)].filter((name) => names.includes(name)))[0];
}

export const isSharedSecret = (namespace: string, name: string): boolean =>
  namespace === NAMESPACE && /^acme-(?:wildcard|dns)\./.test(name);
