import { X509Certificate } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { isIPv4 } from "node:net";
import { withUntrustedFile } from "@trireme/system";
import { type Ca, rekey, validityOf } from "./ca.ts";
import { decideRenewal } from "./decide-renewal.ts";
import { writePrivateFile } from "./files.ts";

/** The file in a server's `pki` in which its apiserver records the setting `network.virtual-ip`. */
export const VIRTUAL_IP_FILE = "virtual-ip";

/** Returns the cluster's virtual IP, for the certificate and the kubeconfigs that a server issues without the API. */
export function readVirtualIp(pkiDir: string): string | undefined {
  const text = withUntrustedFile(`${pkiDir}/${VIRTUAL_IP_FILE}`, (content) => content) ?? "";
  return isIPv4(text) ? text : undefined;
}

/**
 * Whether `ca` should sign a certificate (PEM) again. False while the CA is not valid yet: the clock is then wrong, as
 * after a boot without a battery, and the certificate works again once the clock is set.
 */
export function needsRenewal(cert: string, ca: Ca, nowMs: number): boolean {
  if (nowMs < validityOf(ca.cert).fromMs) return false;
  return decideRenewal([validityOf(cert)], [], nowMs).certificates;
}

/** Matches a client certificate and its key in a kubeconfig, as JSON or as the YAML that kubectl rewrites it to. */
const CLIENT_PAIR =
  /(?<=client-certificate-data"?: ?"?)([A-Za-z0-9+/=]+)([",\s]+client-key-data"?: ?"?)[A-Za-z0-9+/=]+/g;

/** Returns the client certificates of a kubeconfig, in PEM. */
export function clientCertificatesOf(kubeconfig: string): string[] {
  return Array.from(kubeconfig.matchAll(CLIENT_PAIR), ([, data = ""]) => Buffer.from(data, "base64").toString());
}

/**
 * Renews the administrator's certificate in a kubeconfig if it is due, and keeps the rest. Returns whether it did. The
 * key is replaced too, since it may have been revoked.
 */
export async function renewKubeconfig(path: string, ca: Ca, nowMs: number, force = false): Promise<boolean> {
  if (!existsSync(path)) return false;
  const before = readFileSync(path, "utf8");
  const isDue = (cert: string): boolean => isAdministrator(cert, ca.cert) && (force || needsRenewal(cert, ca, nowMs));
  const after = await rekeyKubeconfig(before, ca, isDue);
  if (after !== before) writePrivateFile(path, after);
  return after !== before;
}

/** Replaces the selected key pairs of a kubeconfig by new ones of `ca`. `selects` must verify the certificate. */
export async function rekeyKubeconfig(text: string, ca: Ca, selects: (cert: string) => boolean): Promise<string> {
  let result = text;
  for (const [pair, data = "", between] of text.matchAll(CLIENT_PAIR)) {
    const old = Buffer.from(data, "base64").toString();
    if (!selects(old)) continue;
    const { cert, key } = await rekey(old, ca);
    result = result.replace(pair, `${btoa(cert)}${between}${btoa(key)}`);
  }
  return result;
}

/** Whether `cert` is the administrator's certificate of the CA with the certificate `ca`. */
export function isAdministrator(cert: string, ca: string): boolean {
  try {
    const parsed = new X509Certificate(cert);
    return parsed.subject === "O=system:masters\nCN=admin" && parsed.verify(new X509Certificate(ca).publicKey);
  } catch {
    return false; // Not a certificate. A damaged kubeconfig must not keep a server from starting.
  }
}
