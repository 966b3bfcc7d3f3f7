import { existsSync, readFileSync, readdirSync } from "node:fs";
import { runScript } from "../../../shared/shell.ts";
import type { ClusterPlan } from "../cluster-plan.ts";
import { type ExistingNetwork, fabricScript } from "./fabric-script.ts";

/** Directory in which `ip netns` keeps named network namespaces. */
const NETNS_DIR = "/run/netns";

/** Detects which parts of a cluster's network already exist. */
export function existingNetwork(plan: ClusterPlan): ExistingNetwork {
  const namespaces = new Set(existsSync(NETNS_DIR) ? readdirSync(NETNS_DIR) : []);
  // Unlike /sys/class/net, this file always describes the namespace of the reader.
  const links = readFileSync("/proc/self/net/dev", "utf8");
  return { namespaces, rootLink: new RegExp(`^ *${plan.fabric.rootLink}:`, "m").test(links) };
}

/** Creates any missing parts of a cluster's network. */
export async function createNetwork(plan: ClusterPlan): Promise<void> {
  await runScript(fabricScript(plan, existingNetwork(plan)));
}
