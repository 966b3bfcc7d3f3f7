/** Checks a new value of a Secret that the proxy uses. The value applies at once, so no release can reject it. */
import type { Ingress, Secret } from "@trireme/api";
import { LOGINS_FORMAT, parseIngressOptions, parseLogins } from "@trireme/contracts";
import { certifiesHost, servingCertificate } from "@trireme/pki";

/**
 * Describes the value that the Ingresses need, or returns undefined if the Secret has such a value. A certificate must
 * cover all of their hosts, and be valid at `now`, in milliseconds.
 */
export function requiredContent(ingresses: readonly Ingress[], secret: Secret, now: number): string | undefined {
  const { data = {} } = secret;
  const { name } = secret.metadata;
  const needsLogins = ingresses.some(({ metadata }) => {
    const { authSecret, hasLogins } = parseIngressOptions(metadata.annotations).options;
    return authSecret === name && hasLogins;
  });
  if (needsLogins && !parseLogins(Object.values(data).map(atob))) return LOGINS_FORMAT;

  const entries = ingresses.flatMap((ingress) => tlsEntries(ingress, name));
  if (entries.length === 0) return undefined;
  const certificate = servingCertificate(data);
  if (certificate === undefined) return "a certificate chain with its unencrypted private key, as PEM";
  if (now < certificate.fromMs) {
    return `a certificate that is valid now, and this one begins at ${new Date(certificate.fromMs).toISOString()}`;
  }
  const hosts = [...new Set(entries.flat())];
  const lacking = hosts.filter((host) => !certifiesHost(data, host, now));
  if (lacking.length === 0) return undefined;
  const partial = `, or first deploy the project without ${lacking.join(", ")}`;
  return `an unexpired certificate for ${hosts.join(", ")}${lacking.length < hosts.length ? partial : ""}`;
}

/** Returns the hosts of each `spec.tls` entry of a Secret. An entry without hosts covers those of all rules. */
function tlsEntries({ spec }: Ingress, secret: string): (readonly string[])[] {
  const all = (spec?.rules ?? []).flatMap(({ host }) => host || []);
  const entries = (spec?.tls ?? []).filter(({ secretName }) => secretName === secret);
  return entries.map(({ hosts = [] }) => (hosts.length > 0 ? hosts : all));
}
