/**
 * Runs in the cluster's container. Twice a second it prints a line of JSON with the pod's name for the ID of each running
 * container. It reads the kernel's process list, and thus depends neither on the agents nor on containerd.
 */
import { readFileSync, readdirSync } from "node:fs";

function read(pid: string, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "latin1");
  } catch {
    return ""; // The process has ended.
  }
}

setInterval(() => {
  const containers = readdirSync("/proc").flatMap((pid) => {
    const id = /\/pods\/.*([0-9a-f]{64})$/m.exec(read(pid, "cgroup"))?.[1];
    // A pod's sandbox has no such variable.
    const pod = id && /(?:^|\0)HOSTNAME=([^\0]+)/.exec(read(pid, "environ"))?.[1];
    return pod ? [[id, pod]] : [];
  });
  process.stdout.write(`${JSON.stringify(Object.fromEntries(containers))}\n`);
}, 500);
