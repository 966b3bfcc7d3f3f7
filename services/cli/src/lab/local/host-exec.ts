import type { ChildProcess } from "node:child_process";
import { cgroupRoots } from "@trireme/machine";
import { tryProgram } from "@trireme/system";
import type { ClusterPlan, HostPlan } from "./cluster-plan.ts";
import { admitThisMachine } from "./keeper.ts";
import { enterCommand } from "./processes.ts";

/** Runs a command in a host's network namespace and cgroups, in the foreground. Returns its exit code. */
export async function execOn(plan: ClusterPlan, host: HostPlan, words: readonly string[]): Promise<number> {
  // The command may start a machine in an empty data directory.
  admitThisMachine(plan, host);
  const cgroups = cgroupRoots().map((root) => `${root}${host.cgroup}/system`);
  const command = [...enterCommand(cgroups, host.netns), ...words];
  const env = { ...process.env, TRIREME_DATA_DIR: host.dir, TRIREME_CGROUP: host.cgroup };
  const onStart = (child: ChildProcess): void => {
    for (const signal of ["SIGTERM", "SIGINT", "SIGHUP"] as const) process.on(signal, () => child.kill(signal));
  };
  return (await tryProgram(command, { stdio: "inherit", env, onStart })).code;
}
