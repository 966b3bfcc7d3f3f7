import { type SupervisorSpec, restartOutdated, waitReady } from "@trireme/machine";
import { readFileSync } from "node:fs";
import { TriremeError } from "@trireme/base";
import { findPrograms } from "../../shared/host/programs.ts";
import { upgradeHost } from "../../shared/host/upgrade-host.ts";
import type { Progress } from "../../shared/progress.ts";
import type { ClusterPlan } from "./cluster-plan.ts";
import { createIdentities } from "./identities.ts";
import { keeperPid, keeperSpecFile, startProcesses, stopKeeper } from "./keeper.ts";
import { observe } from "./observe.ts";
import { waitForNodes } from "./readiness.ts";

/**
 * Performs a rolling upgrade to this checkout's build: servers first, ending with the store leader, then nodes.
 * Containers keep running. Idempotent: running it again resumes an interrupted upgrade.
 */
export async function upgrade(plan: ClusterPlan, progress: Progress): Promise<void> {
  if (keeperPid(plan) === undefined) {
    throw new TriremeError("Conflict", `cluster "${plan.name}" is not running`, {
      fix: "./tri up starts it with this release",
    });
  }
  const programs = findPrograms();
  await createIdentities(plan);
  // First, since the specs of this release may need its supervisor.
  await progress.step("upgrade supervisors", async () => {
    await stopKeeper(plan);
    await startProcesses(plan, programs);
    await restartOutdated(JSON.parse(readFileSync(keeperSpecFile(plan), "utf8")) as SupervisorSpec);
  });
  // Wait for all servers first: restarting one while another is down could lose quorum.
  await progress.step("all servers ready", () => Promise.all(plan.servers.map((host) => waitReady(host))));
  const { leaders } = await observe(plan);
  const servers = plan.servers.toSorted((a, b) => Number(leaders.has(a.name)) - Number(leaders.has(b.name)));
  for (const host of new Set([...servers, ...plan.nodes])) {
    await progress.step(`upgrade ${host.name}`, () => upgradeHost(host));
  }
  await waitForNodes(plan, progress);
}
