import { readFileSync } from "node:fs";
import { CONFIGMAPS, type ConfigMap } from "@trireme/api";
import { retryUntil } from "@trireme/base";
import { SETTINGS_CONFIGMAP, validateClusterSettings } from "@trireme/contracts";
import type { Machine } from "@trireme/machine";
import { serverAccess } from "../../shared/access/server-access.ts";
import { cliError } from "../../shared/errors/problem.ts";

const LETS_ENCRYPT = "https://acme-v02.api.letsencrypt.org/directory";
/** How long to wait for the settings, which a new cluster creates shortly after it becomes ready. */
const TIMEOUT_MS = 60_000;
const RETRY_MS = 200;

/** Entries of the cluster's settings. */
export type Settings = Readonly<Record<string, string>>;

export interface AcmeOptions {
  readonly acmeEmail?: string;
  readonly acmeDirectory?: string;
  /** Path of a PEM file. */
  readonly acmeCa?: string;
}

/** Returns the validated settings for an ACME issuer, or none if no option is set. */
export function acmeSettings({ acmeEmail, acmeDirectory, acmeCa }: AcmeOptions): Settings {
  if (acmeCa !== undefined && acmeDirectory === undefined) throw cliError("usage", "--acme-ca needs --acme-directory");
  if (acmeEmail === undefined && acmeDirectory === undefined) return {};
  const data = {
    "ingress.acme-directory": acmeDirectory ?? LETS_ENCRYPT,
    "ingress.acme-email": acmeEmail ?? "",
    "ingress.acme-ca": acmeCa === undefined ? "" : readFileSync(acmeCa, "utf8"),
  };
  for (const [key, value] of Object.entries(data)) {
    const [problem] = validateClusterSettings({ metadata: SETTINGS_CONFIGMAP, data: { [key]: value } }, undefined);
    if (problem !== undefined) throw cliError("usage", `${key.replace("ingress.", "--")}: ${problem.message}`);
  }
  return data;
}

/** Merges entries into the settings of a server's cluster. */
export async function applySettings({ dir }: Machine, data: Settings): Promise<void> {
  if (Object.keys(data).length === 0) return;
  const { client } = await serverAccess(dir);
  const maps = client.resource<ConfigMap>(CONFIGMAPS, SETTINGS_CONFIGMAP.namespace);
  await retryUntil(() => maps.patch(SETTINGS_CONFIGMAP.name, { type: "merge", body: { data } }), {
    intervalMs: RETRY_MS,
    timeoutMs: TIMEOUT_MS,
    retryIf: ({ code, retryable }) => retryable || code === "NotFound",
  }).finally(() => client.close());
}
