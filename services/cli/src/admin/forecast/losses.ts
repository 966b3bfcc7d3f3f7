import type { KubeObject } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { type Loss, type LossFacts, describeLosses, gatherLossFacts, lossesOf } from "@trireme/diagnosis";
import { plainLine } from "../../shared/colour.ts";

/** Returns undefined if the caller may not read the whole cluster. */
export async function readLosses(
  client: ApiClient,
  servers: LossFacts["servers"],
  lost?: readonly string[],
): Promise<Loss[] | undefined> {
  const facts = await gatherLossFacts(
    async (resource) => (await client.resource<KubeObject>(resource).list()).items,
    servers,
    Date.now(),
  );
  return facts && lossesOf(facts, lost);
}

/** Returns a paragraph that follows a line of text, or "". */
export function formatLosses(losses: readonly Loss[] = [], lost?: readonly string[]): string {
  return losses.length === 0 ? "" : `\n\n${describeLosses(losses, lost).map(plainLine).join("\n")}`;
}
