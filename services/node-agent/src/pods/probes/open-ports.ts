/** Reads the listening ports of a pod from the kernel. A connection would appear in the server's log. */
import { createReadStream } from "node:fs";
import { text } from "node:stream/consumers";
import { ignoring } from "@trireme/base";

/** About 400 sockets. A pod decides the length of its tables, and the kernel lists the listening sockets first. */
const MAX_TABLE_BYTES = 64 * 1024;

/** Returns the TCP ports on which the network namespace of a process listens. */
export async function openPorts(pid: number): Promise<number[]> {
  const read = (name: string) => text(createReadStream(`/proc/${pid}/net/${name}`, { end: MAX_TABLE_BYTES - 1 }));
  // A kernel without IPv6 lacks the second table.
  const tables = ["tcp", "tcp6"].map((name) => ignoring("ENOENT", read(name)));
  const sockets = (await Promise.all(tables)).join("").matchAll(/:(\w{4}) 0+:0000 0A /g);
  return [...sockets].map(([, port]) => Number.parseInt(port!, 16));
}
