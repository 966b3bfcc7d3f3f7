import type { Pod } from "@trireme/api";
import { Protocol } from "@trireme/cri";
import { runTool } from "@trireme/machine";
import type { SandboxFact } from "../../model/facts.ts";
import { portMappingsOf } from "../../model/spec/port-mappings.ts";
import type { RuntimeIndex } from "../../runtime/runtime-index.ts";
import { runCniPlugin } from "./cni.ts";
import { CNI_NETWORK, PORTMAP } from "./pod-network.ts";

/** The table in which the portmap plugin keeps its rules, through iptables-nft. */
export const PORTMAP_TABLE = "ip nat";

/** Runs the portmap plugin again for each sandbox whose host ports are missing. Returns whether there was one. */
export async function restoreHostPorts(pods: readonly Pod[], index: Pick<RuntimeIndex, "readPod">): Promise<boolean> {
  const mapped = pods.filter((pod) => (portMappingsOf(pod) ?? []).length > 0);
  if (mapped.length === 0) return false;
  const sandboxOf = async ({ metadata }: Pod): Promise<SandboxFact | undefined> =>
    (await index.readPod(metadata.uid ?? ""))?.sandboxes.find(({ ip, ready }) => ready && ip !== "");
  // A sandbox is ready only between the creation and the removal of its rules, so it is read before and after them.
  const sandboxes = await Promise.all(mapped.map(sandboxOf));
  const rules = await runTool("iptables-save", ["-t", "nat"]);
  const isHooked = /^-A PREROUTING .*CNI-HOSTPORT-DNAT/m.test(rules);
  let isRestored = false;
  for (const [at, pod] of mapped.entries()) {
    const sandbox = sandboxes[at];
    if (sandbox === undefined || (isHooked && rules.includes(sandbox.id))) continue;
    await runPortmap("ADD", pod, sandbox);
    if ((await sandboxOf(pod))?.id === sandbox.id) isRestored = true;
    else await runPortmap("DEL", pod, sandbox);
  }
  return isRestored;
}

/** The plugin does not enter the sandbox's namespace. */
async function runPortmap(command: "ADD" | "DEL", pod: Pod, { id, ip }: SandboxFact): Promise<void> {
  const portMappings = (portMappingsOf(pod) ?? []).map(({ containerPort, hostIp, hostPort, protocol }) => ({
    hostPort,
    containerPort,
    protocol: protocol === Protocol.UDP ? "udp" : protocol === Protocol.SCTP ? "sctp" : "tcp",
    hostIP: hostIp,
  }));
  const prevResult = { cniVersion: CNI_NETWORK.cniVersion, ips: [{ version: "4", address: `${ip}/32` }] };
  const config = { ...CNI_NETWORK, ...PORTMAP, runtimeConfig: { portMappings }, prevResult };
  await runCniPlugin("portmap", { command, id, netns: "unused" }, config);
}
