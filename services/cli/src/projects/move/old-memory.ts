/** Docker's containers may use all memory of their machine. Pods get only what their node does not reserve. */
import { NODES, type Node, isNodeReady, parseQuantity } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { ignoreForbidden } from "../../kubectl/objects/scope.ts";
import { formatBytes } from "../../shared/progress.ts";
import { namesOf } from "../volumes/compose-containers.ts";
import { type DockerContainer, docker } from "../volumes/docker.ts";

/** One reading is no peak, and a release runs an old and a new pod at once. */
const MAX_SHARE = 0.8;

/** Returns a warning if the containers may not fit on the nodes. A tenant may not read nodes, and gets none. */
export async function memoryWarnings(client: ApiClient, containers: readonly DockerContainer[]): Promise<string[]> {
  if (containers.length === 0) return [];
  const nodes = await ignoreForbidden(client.resource<Node>(NODES).list());
  if (nodes === undefined) return [];
  try {
    const stats = await docker(["stats", "--no-stream", "--format={{.Name}} {{.MemUsage}}", ...namesOf(containers)]);
    return compareMemory(stats, nodes.items);
  } catch (thrown) {
    return [`warning: failed to read the memory of the Docker containers: ${errorFrom(thrown).message}`];
  }
}

/** Compares lines such as `db 1.5GiB / 2GiB` with the nodes that accept pods. Throws for another format. Pure. */
export function compareMemory(stats: string, nodes: readonly Node[]): string[] {
  const used = stats.split("\n").map((line) => {
    const [name = "", amount = ""] = line.split(" ");
    return { name, bytes: parseQuantity(amount.replace(/B$/, "")).value };
  });
  const room = nodes
    .filter((node) => isNodeReady(node) && !node.spec?.unschedulable)
    .map(({ status }) => parseQuantity(status?.allocatable?.["memory"] ?? 0).value);
  const warning = (subject: string, bytes: number, limit: string, limitBytes: number): string[] => [
    `warning: ${subject} ${formatBytes(bytes)} of memory under Docker, and ${limit} only ${formatBytes(limitBytes)}. ` +
      "Services are killed at that limit, so give the cluster more memory before the move",
  ];
  const total = sum(used.map(({ bytes }) => bytes));
  if (total > MAX_SHARE * sum(room))
    return warning("the containers use", total, "all pods of the cluster together may use", sum(room));
  const largest = room.reduce((a, b) => Math.max(a, b), 0);
  return used.flatMap(({ bytes, name }) =>
    bytes > MAX_SHARE * largest ? warning(`${name} uses`, bytes, "the pods of the largest node may use", largest) : [],
  );
}

const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0);
