import { probePort } from "@trireme/system";
import { PORTS } from "../machine.ts";

/**
 * Two ports of a node and two of a server, which every firewall between them admits. One would not do: the backlog of a
 * frozen process fills, and then drops SYNs.
 */
const PROBED = [PORTS.agentGrpc, PORTS.dns, PORTS.storePeer, PORTS.https];

/**
 * Returns whether a machine's kernel neither accepts nor refuses a connection within `timeoutMs`. A busy machine does
 * either at once. Returns undefined after a local failure, such as a lack of file descriptors. Never rejects.
 */
export async function isKernelSilent(address: string, timeoutMs: number): Promise<boolean | undefined> {
  const states = await Promise.all(PROBED.map((port) => probePort(address, port, timeoutMs)));
  if (states.includes("open") || states.includes("refused")) return false;
  return states.includes("unknown") ? undefined : true;
}
