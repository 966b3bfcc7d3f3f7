import { X509Certificate } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { type Ca, hasAuthorityKeyId, resign, validityOf } from "./ca.ts";
import { decideRenewal } from "./decide-renewal.ts";
import { writePrivateFile } from "./files.ts";

/**
 * Whether `ca` should sign a certificate (PEM) again. False while the CA is not valid yet: the clock is then wrong, as
 * after a boot without a battery, and the certificate works again once the clock is set.
 */
export function needsRenewal(cert: string, ca: Ca, nowMs: number): boolean {
  if (nowMs < validityOf(ca.cert).fromMs) return false;
  return decideRenewal([validityOf(cert)], [], nowMs).certificates || !hasAuthorityKeyId(cert);
}

/** Matches the embedded client certificates of a kubeconfig, as JSON or as the YAML that kubectl rewrites it to. */
export const CLIENT_CERTIFICATE = /(?<=client-certificate-data"?: ?"?)[A-Za-z0-9+/=]+/g;

/** Renews the administrator's certificate in a kubeconfig if it is due, and keeps the rest. Returns whether it did. */
export async function renewKubeconfig(path: string, ca: Ca, nowMs: number): Promise<boolean> {
  if (!existsSync(path)) return false;
  const before = readFileSync(path, "utf8");
  let after = before;
  for (const data of before.match(CLIENT_CERTIFICATE) ?? []) {
    const cert = Buffer.from(data, "base64").toString();
    if (!isAdministrator(cert, ca.cert) || !needsRenewal(cert, ca, nowMs)) continue;
    after = after.replace(data, Buffer.from(await resign(cert, ca)).toString("base64"));
  }
  if (after !== before) writePrivateFile(path, after);
  return after !== before;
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
