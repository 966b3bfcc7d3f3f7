/** After a restore of the cluster's state, a move may choose between the folders of a volume instead of copying one. */
import { HEALTHREPORTS, type HealthReport, PERSISTENTVOLUMES, type PersistentVolume } from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { claimKeyOf, conflictCommand, epochCheckProblem } from "@trireme/contracts";
import { plainLine } from "../../shared/colour.ts";

/** Returns what a move of some claims to `node` may lose, or undefined if none of them is in conflict. */
export async function describeConflicts(
  client: ApiClient,
  namespace: string,
  claims: readonly string[],
  node: string,
): Promise<string | undefined> {
  const volumes = await ignoring("Forbidden", client.resource<PersistentVolume>(PERSISTENTVOLUMES).list());
  // The users of a project may not read its volumes. Their alert has the same text.
  const reports = client.resource<HealthReport>(HEALTHREPORTS, namespace);
  const report = volumes ? undefined : await ignoring("NotFound", reports.get(namespace));
  const lines = claims.flatMap((claim) => {
    const volume = volumes?.items.find((one) => claimKeyOf(one) === `${namespace}/${claim}` && conflictCommand(one));
    const alert = report?.alerts?.find(({ id }) => id === `conflict/${claim}`);
    const problem = volume ? epochCheckProblem(volume) : alert?.reason;
    if (problem === undefined) return [];
    const choice = `Volume ${claim} continues from its folder on ${node}`;
    return `${choice}, and loses the writes that only other nodes have: ${problem}.`;
  });
  return lines.length === 0 ? undefined : plainLine(lines.join(" "));
}
