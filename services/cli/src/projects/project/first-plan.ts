/** The plan for a local cluster that does not exist yet. Starts nothing. */
import { skippedServices, summarize, withoutSkipped } from "@trireme/release";
import { printLine, printNote } from "../../kubectl/objects/output.ts";
import { announceAccess } from "../../shared/compose/announce.ts";
import { printReportIfNew } from "../../shared/compose/report.ts";
import { containersOf, namesOf, runningAmong } from "../volumes/compose-containers.ts";
import { readDocker } from "../volumes/docker.ts";
import { describeFirstFills } from "./fill.ts";
import { NEW_LOCAL_STORAGE } from "./mounts.ts";
import { describeStop, formatSummary, printNextRuns } from "./plan-output.ts";
import type { PrepareOptions } from "./prepare.ts";
import type { Source } from "./source.ts";

export async function printFirstPlan(files: Source, options: Omit<PrepareOptions, "progress">): Promise<void> {
  // A new cluster has no stored secrets, and no pod that mounts a folder.
  const whole = files.inCluster([], []).convert("local", { storage: NEW_LOCAL_STORAGE });
  const conversion = whole && withoutSkipped(whole, skippedServices(whole, files.selected));
  if (conversion !== undefined) {
    announceAccess(conversion);
    printReportIfNew(conversion, true, options);
  }
  if (conversion !== undefined && options.import !== false) {
    // A user who may not read Docker can still deploy.
    const docker = await readDocker().catch(() => undefined);
    const stopping = namesOf(runningAmong(containersOf(conversion.name, docker)));
    for (const line of [...describeStop(stopping), ...describeFirstFills(conversion, docker)]) printNote(line);
  }
  const changes = (conversion?.objects ?? []).map((object) => ({ object, after: object, result: "created" as const }));
  for (const line of formatSummary(summarize(changes))) printLine(line);
  printNextRuns(changes);
  for (const { object } of files.manifests) printLine(`${object.kind?.toLowerCase()}/${object.metadata.name}: new`);
}
