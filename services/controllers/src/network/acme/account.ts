import type { ControllerContext } from "../../shared/context.ts";
import { readSecret } from "../../shared/secrets.ts";

/** The Secret that stores the cluster's ACME account key. */
export const ACCOUNT = { namespace: "kube-system", name: "acme-account" } as const;

/** Returns the PEM-encoded account key, or undefined if there is no account. */
export async function readAccountKey(context: ControllerContext): Promise<string | undefined> {
  const key = (await readSecret(context, ACCOUNT.namespace, ACCOUNT.name))?.data?.["key"];
  return key === undefined ? undefined : Buffer.from(key, "base64").toString();
}
