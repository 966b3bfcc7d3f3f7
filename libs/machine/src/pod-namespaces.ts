/**
 * The namespace of each pod address of a node, in one file for each address. The agent writes it before the pod's first
 * container starts, so the DNS server identifies a client without the API, and from its first query.
 */
import { mkdirSync, readFileSync } from "node:fs";
import type { Ipv4 } from "@trireme/api";
import { ignoringSync } from "@trireme/base";
import { replaceFileSync } from "@trireme/system";
import { POD_NAMESPACES } from "./machine.ts";

/** Returns the namespace of the pod that has, or last had, an address. `dir` is the machine's data directory. */
export function readPodNamespace(dir: string, address: Ipv4): string | undefined {
  return ignoringSync("ENOENT", () => readFileSync(`${dir}/${POD_NAMESPACES}/${address}`, "utf8"));
}

/** The file is not synced, since no pod outlasts a power failure. It inherits the DNS server's group from its folder. */
export function writePodNamespace(dir: string, address: Ipv4, namespace: string): void {
  if (readPodNamespace(dir, address) === namespace) return;
  mkdirSync(`${dir}/${POD_NAMESPACES}`, { recursive: true });
  replaceFileSync(`${dir}/${POD_NAMESPACES}/${address}`, namespace, { mode: 0o640, sync: "none" });
}
