/** Charges the programs of a job to cgroups, without a parameter through all the layers that start them. */
import { AsyncLocalStorage } from "node:async_hooks";

const current = new AsyncLocalStorage<readonly string[]>();

/** Takes the directories, `--` and a command. The kernel reads 0 as the writing process, in any PID namespace. */
const JOIN = 'while [ "$1" != -- ]; do echo 0 >"$1/cgroup.procs"; shift; done; shift; exec "$@"';

/** Runs a job whose `confined` and `dependent` programs start in existing cgroups, one directory per hierarchy. */
export function inCgroups<T>(directories: readonly string[], job: () => T): T {
  return current.run(directories, job);
}

/** Returns a command line that first enters the cgroups of the calling job, if it has any. */
export function inCgroupsOfJob(command: readonly string[]): readonly string[] {
  const directories = current.getStore();
  return directories === undefined ? command : ["sh", "-ec", JOIN, "sh", ...directories, "--", ...command];
}
