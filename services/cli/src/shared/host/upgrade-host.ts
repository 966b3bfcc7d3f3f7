import { readFileSync } from "node:fs";
import { NODES, type Node } from "@trireme/api";
import { AGENT_RESTARTING } from "@trireme/contracts";
import {
  type Machine,
  PORTS,
  isNode,
  knownServers,
  readHostFile,
  readSupervisorSpec,
  restartOutdated,
  waitReady,
} from "@trireme/machine";
import { createAccess } from "../access/access.ts";
import { builtinImages, hasBuiltinImages, listImages, loadImages } from "./images.ts";

/**
 * Restarts a host's outdated processes, waiting for readiness after each. The supervisor must already have the new
 * spec.
 */
export async function upgradeHost(host: Machine): Promise<readonly string[]> {
  await waitReady(host);
  // The new programs may need images that the previous release did not have.
  if (isNode(host) && hasBuiltinImages()) await loadImages(host, builtinImages());
  return restartOutdated(readSupervisorSpec(host), async (child, restart) => {
    if (child.name === "agent") await announceRestart(host);
    await restart();
    if (child.name === "containerd") await listImages(host);
    await waitReady(host);
  });
}

/** Extends the node's grace period. Otherwise its pods are evicted if the agent takes ten seconds to restart. */
export async function announceRestart({ dir, name }: Machine): Promise<void> {
  const read = (file: string): string => readFileSync(`${dir}/pki/${file}`, "utf8");
  const tls = { ca: read("ca.crt"), cert: read("node.crt"), key: read("node.key") };
  const servers = knownServers(dir, readHostFile(dir)!).map(({ address }) => `${address}:${PORTS.https}`);
  const { client } = createAccess(servers, tls);
  try {
    const body = { metadata: { annotations: { [AGENT_RESTARTING]: "true" } } };
    await client.resource<Node>(NODES).patch(name, { type: "merge", body });
  } finally {
    client.close();
  }
}
