/** Reads the listening ports of a pod from the kernel. A connection would appear in the server's log. */
import { readFile } from "node:fs/promises";
import { ignoring } from "@trireme/base";

/** Returns the TCP ports on which the network namespace of a process listens. */
export async function openPorts(pid: number): Promise<number[]> {
  // A kernel without IPv6 lacks the second table.
  const tables = ["tcp", "tcp6"].map((name) => ignoring("ENOENT", readFile(`/proc/${pid}/net/${name}`, "latin1")));
  const sockets = (await Promise.all(tables)).join("").matchAll(/:(\w{4}) 0+:0000 0A /g);
  return [...sockets].map(([, port]) => Number.parseInt(port!, 16));
}
