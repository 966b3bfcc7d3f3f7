import { sleep } from "@trireme/base";
import type { Host } from "./machines.ts";
import type { Observation } from "./checks.ts";

/** Sampling interval. */
const EVERY_MS = 500;
/** Delay until the next attempt after an error. */
const RETRY_MS = 300;

/**
 * Returns a Node.js script to run on a node. It prints a line for each running container of the StatefulSet's pods,
 * with the kernel's uptime, the pod's name and the container's id. It reads the kernel's process list, and thus depends
 * neither on the agent nor on containerd. Processes that end meanwhile are skipped.
 */
function program(statefulSet: string): string {
  return `
    const { readdirSync, readFileSync } = require("node:fs");
    const read = (path) => { try { return readFileSync(path, "latin1"); } catch { return ""; } };
    setInterval(() => {
      const now = read("/proc/uptime").split(" ")[0];
      const seen = new Set();
      for (const pid of readdirSync("/proc").filter((name) => /^[0-9]+$/.test(name))) {
        const pod = /(?:^|\\0)HOSTNAME=(${statefulSet}-[0-9]+)(?:\\0|$)/.exec(read("/proc/" + pid + "/environ"))?.[1];
        const container = pod && /[/]([0-9a-f]{64})$/m.exec(read("/proc/" + pid + "/cgroup"))?.[1];
        if (container) seen.add(now + " " + pod + " " + container);
      }
      for (const line of seen) console.log(line);
    }, ${EVERY_MS});`;
}

/** Observes the running containers of a StatefulSet's pods on all nodes. Stopped and paused nodes return nothing. */
export function watchPods(nodes: readonly Host[], statefulSet: string) {
  const observations: Observation[] = [];
  const problems = new Map<string, string>();
  let stopped = false;
  for (const node of nodes) {
    void (async () => {
      while (!stopped) {
        try {
          await node.follow(["node", "-e", program(statefulSet)], (line) => {
            const [seconds, pod = "", container = ""] = line.split(" ");
            // Docker prints its own error here if the node is killed while the program starts.
            if (Number.isNaN(Number(seconds))) problems.set(node.name, line);
            else observations.push({ atMs: Number(seconds) * 1000, node: node.name, pod, container });
          });
        } catch (error) {
          // Usually this just means that the machine is stopped. Keep the error for the test's failure message.
          problems.set(node.name, (error as Error).message);
        }
        await sleep(RETRY_MS);
      }
    })();
  }
  return {
    /** All observations since the start. */
    observations: observations as readonly Observation[],
    /** The last error of each node. */
    problems: problems as ReadonlyMap<string, string>,
    stop(): void {
      stopped = true;
    },
  };
}
