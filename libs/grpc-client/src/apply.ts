import { parseJson, stringifyJson } from "@trireme/base";
import { ApplyRequest, type ApplyResponse, ApplyResult_Outcome } from "@trireme/proto/trireme/api/v1/manifest";
import { objectNameOf } from "./status-error.ts";
import type { Transport } from "./transport.ts";
import type { Applied, ApplyOptions, KubeObject, Manifest } from "./types.ts";

/** The server's own default. A manifest may have hundreds of objects. */
const APPLY_MS = 60_000;

const OUTCOMES: Readonly<Record<number, Applied["outcome"]>> = {
  [ApplyResult_Outcome.CREATED]: "created",
  [ApplyResult_Outcome.UNCHANGED]: "unchanged",
};

export function manifestText(manifest: Manifest): string {
  if (typeof manifest === "string" || manifest instanceof Uint8Array) return Buffer.from(manifest).toString();
  return stringifyJson(Array.isArray(manifest) ? { apiVersion: "v1", kind: "List", items: manifest } : manifest);
}

export async function apply(
  transport: Transport,
  namespace: string,
  manifest: Manifest,
  { fieldManager = "", force = false, dryRun = false, signal, timeoutMs = APPLY_MS }: ApplyOptions,
): Promise<Applied[]> {
  const bytes = Buffer.from(manifestText(manifest));
  const request = ApplyRequest.fromPartial({ manifest: bytes, namespace, fieldManager, force, dryRun });
  const kind = dryRun ? "read" : "write";
  const { results } = await transport.unary<ApplyResponse>("apply", kind, { signal, timeoutMs }, (to, ...rest) =>
    to.manifests.apply(request, ...rest),
  );
  return results.map(({ object, outcome, json, diff, warnings }) => {
    const parsed = json.length === 0 ? undefined : (parseJson(json.toString()) as KubeObject);
    return { ...objectNameOf(object), outcome: OUTCOMES[outcome] ?? "configured", object: parsed, diff, warnings };
  });
}
