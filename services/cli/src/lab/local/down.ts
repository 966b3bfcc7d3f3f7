import { rmSync } from "node:fs";
import {
  killGroup,
  removeCgroup,
  removeEmptyCgroup,
  signalProcess,
  terminateGroups,
  unmountBelow,
} from "@trireme/machine";
import { runProgram, tryProgram } from "@trireme/system";
import type { Progress } from "../../shared/progress.ts";
import type { ClusterPlan, HostPlan } from "./cluster-plan.ts";
import { removeCredentials } from "./docker-credentials.ts";
import { teardownScript } from "./network/fabric-script.ts";
import { endFaults } from "./host-faults.ts";
import { clearVolatileState } from "./hosts.ts";
import { hostPid, localCgroup, stopKeeper } from "./keeper.ts";
import { clockFileOf } from "./processes.ts";
import { removeIfEmpty, removeSharedFolders } from "./shared-folders.ts";
import { uplinkFile } from "./network/uplink.ts";
import { killByPidFiles } from "./drivers/loopback.ts";
import { isSandbox } from "./runtime-leftovers.ts";
import { STATE_ROOT } from "./state.ts";

/** Time for containers to exit after SIGTERM, in which a database saves its data. It is the default of a pod. */
const GRACE_MS = 30_000;
/** Docker's default. Data in bind mounts outlasts a purge. */
const PURGE_GRACE_MS = 10_000;

/** Stops a local cluster and its containers. Data is preserved for the next `up`. */
export async function down(plan: ClusterPlan, progress: Progress, graceMs = GRACE_MS): Promise<void> {
  await endFaults(plan);
  if (plan.shape.driver === "loopback") {
    await stopKeeper(plan);
    for (const { dir } of [...plan.hosts, plan]) await killByPidFiles(dir);
    return;
  }
  const hasExited = await progress.step("processes and containers", () => stopAll(plan, graceMs));
  if (!hasExited) {
    progress.note(`warning: killed the containers that still ran ${graceMs / 1000} s after SIGTERM`);
  }
  await progress.step("mounts and network", async () => {
    for (const host of plan.hosts) await clearVolatileState(host);
    await tryProgram(["sh"], { input: teardownScript(plan) });
    for (const file of [uplinkFile(plan), ...plan.hosts.map(clockFileOf)]) rmSync(file, { force: true });
    removeCredentials(plan);
    removeCgroup(plan.cgroup);
  });
}

/** Stops a local cluster and deletes all its files. */
export async function purge(plan: ClusterPlan, progress: Progress): Promise<void> {
  await down(plan, progress, PURGE_GRACE_MS);
  await unmountBelow(plan.dir);
  // Use rm, because Node.js fails to delete very deep directory trees, which containers can create.
  await runProgram(["rm", "-rf", "--one-file-system", plan.dir]);
  if (plan.shape.driver === "loopback") return removeIfEmpty(STATE_ROOT);
  // Remove the parent cgroup only if it is empty, since other clusters share it.
  removeEmptyCgroup("/trireme");
  await removeSharedFolders();
}

/** Returns whether all containers have exited within `graceMs`. */
async function stopAll(plan: ClusterPlan, graceMs: number): Promise<boolean> {
  await stopKeeper(plan);
  await killGroup(localCgroup(plan));
  // Kill supervisors and agents first, so that they cannot restart anything.
  for (const host of plan.hosts) killSupervisors(host);
  const pods = plan.hosts.map(({ cgroup }) => `${cgroup}/pods`);
  const hasExited = await terminateGroups(pods, graceMs, isSandbox);
  await killGroup(plan.cgroup);
  return hasExited;
}

function killSupervisors(host: HostPlan): void {
  for (const name of ["supervisor", "agent"]) {
    const pid = hostPid(host, name);
    if (pid !== undefined) signalProcess(pid, "SIGKILL");
  }
}
