import type { Secret } from "@trireme/api";
import type { Informer } from "@trireme/controller";

/** The Secret that stores the cluster's ACME account key. */
export const ACCOUNT = { namespace: "kube-system", name: "acme-account" } as const;

/** Returns the PEM-encoded account key, or undefined if there is no account. */
export function accountKeyOf(secrets: Pick<Informer<Secret>, "get">): string | undefined {
  const key = secrets.get(ACCOUNT.namespace, ACCOUNT.name)?.data?.["key"];
  return key === undefined ? undefined : Buffer.from(key, "base64").toString();
}
