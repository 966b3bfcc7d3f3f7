import { requireRootFor } from "../doctor/root.ts";
import { cliError } from "../errors/problem.ts";
import { tryLock } from "./state.ts";

export function requireRoot(): void {
  requireRootFor("a local cluster");
}

/** Runs `work` under the cluster's lock. Throws Conflict if another `tri` command holds it. */
export async function withClusterLock<T>(cluster: string, work: () => Promise<T>): Promise<T> {
  const release = await tryLock(`cluster-${cluster}`);
  if (release === undefined) {
    throw cliError("cluster-busy", `another tri command is changing cluster "${cluster}"`, {
      place: `cluster ${cluster}`,
    });
  }
  try {
    return await work();
  } finally {
    release();
  }
}
