// Starts pods with CRI calls alone: no API objects, volumes or probes.
import { availableParallelism, totalmem } from "node:os";
import { join } from "node:path";
import type { Pod } from "@trireme/api";
import { createCri } from "@trireme/cri";
import { containerConfig, sandboxConfig, sandboxSeccompFile } from "@trireme/node-agent";
import { CLUSTER, type NodeStatus } from "../../e2e/cluster.ts";

/** Concurrent starts per node, like the agent's default. */
const PARALLEL = Math.min(8, 2 * availableParallelism());

/**
 * Starts copies of a node's pods with the agent's configuration, and calls `onStarted` for each. Returns a function
 * that removes them.
 */
export async function startBare(node: NodeStatus, pods: readonly Pod[], onStarted: () => void) {
  const cri = createCri({ socket: node.criSocket });
  const ids: string[] = [];
  const start = async ({ metadata, spec }: Pod): Promise<void> => {
    // The agent terminates sandboxes with an unknown uid label, but ignores those with an empty one.
    const pod = { metadata: { name: metadata.name }, spec };
    const config = sandboxConfig(pod, 0, {
      cgroupParent: `/trireme/${CLUSTER}/${node.name}/pods`,
      logDirectory: "",
      seccompFile: sandboxSeccompFile(join(node.criSocket, "../..")),
      clusterDomain: "cluster.local",
      dns: { servers: [node.address], searches: [], options: [] },
    });
    const sandbox = { ...config, metadata: { ...config.metadata, uid: metadata.name } };
    const id = await cri.runPodSandbox(sandbox, "");
    ids.push(id);
    const container = containerConfig(pod, spec.containers[0]!, {
      attempt: 0,
      crashStep: 0,
      imageRef: spec.containers[0]!.image!,
      env: new Map(),
      mounts: [],
      logPath: "",
      memoryBytes: totalmem(),
      seccompDefault: "RuntimeDefault",
    });
    await cri.startContainer(await cri.createContainer(id, container, sandbox));
    onStarted();
  };
  const queue = pods.values();
  await Promise.all(
    Array.from({ length: PARALLEL }, async () => {
      for (const pod of queue) await start(pod);
    }),
  );
  return async (): Promise<void> => {
    await Promise.all(ids.map((id) => cri.stopPodSandbox(id).then(() => cri.removePodSandbox(id))));
    cri.close();
  };
}
