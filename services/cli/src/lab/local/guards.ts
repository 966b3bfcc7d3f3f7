import { cliError } from "../../shared/errors/problem.ts";
import { requirePrivileges } from "../../shared/doctor/root.ts";
import { findCluster, readCluster, tryLock } from "./state.ts";

/** Throws unless this process can change the cluster, or create it with the driver native. */
export function requireControl(cluster: string): void {
  // For other users, only `tri up` creates a cluster.
  const plan = process.getuid?.() === 0 ? findCluster(cluster) : readCluster(cluster);
  if ((plan?.shape.driver ?? "native") === "native") requirePrivileges("this local cluster");
}

/** Like {@link requireControl}, for commands that act on the network namespace of a host. */
export function requireNamespaces(cluster: string): void {
  if (findCluster(cluster)?.shape.driver !== "loopback") return requireControl(cluster);
  throw cliError("usage", "with the driver loopback, hosts have no network of their own", {
    fix: "use `tri local kill` or `tri local freeze`, or a cluster with another driver",
  });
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
