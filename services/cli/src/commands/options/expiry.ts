import { X509Certificate } from "node:crypto";
import { formatTime } from "@trireme/api";
import type { ContextSettings } from "@trireme/client";
import { expiryWarningAt } from "@trireme/contracts";

/** Returns a warning if the token or the certificate of a kubeconfig expires soon. Pure. */
export function expiryWarning({ tls, token }: Pick<ContextSettings, "tls" | "token">, now: number): string | undefined {
  const warning = (name: string, issuedAt: number, expiresAt: number, fix: string): string | undefined =>
    now >= expiryWarningAt(issuedAt, expiresAt) && now < expiresAt
      ? `warning: the ${name} of this kubeconfig expires at ${formatTime(expiresAt)}; ${fix}`
      : undefined;
  if (token !== undefined) {
    // A token need not be a JWT. Its times are then NaN.
    const claims = Buffer.from(token.split(".")[1] ?? "", "base64url").toString();
    const timeOf = (claim: string): number => 1000 * Number(new RegExp(`"${claim}": ?(\\d+)`).exec(claims)?.[1]);
    const fix = "an administrator replaces it with `tri user remove` and `tri user add`";
    return warning("token", timeOf("iat"), timeOf("exp"), fix);
  }
  if (tls.cert === undefined) return undefined;
  const { validFromDate, validToDate } = new X509Certificate(tls.cert);
  const fix = "an administrator gets a new kubeconfig with `tri cluster kubeconfig --export` on a server";
  return warning("certificate", validFromDate.getTime(), validToDate.getTime(), fix);
}
