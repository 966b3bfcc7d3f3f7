/** The last step of `create` and `add`: the network check of `tri doctor`, on each new node. */
import { contextSettings } from "@trireme/client";
import { createAccess } from "../../shared/access/access.ts";
import { contextServers, failoverAddresses } from "../../shared/access/context-servers.ts";
import { checkNetworks } from "../../shared/doctor/cluster.ts";
import type { CheckResult } from "../../shared/doctor/result.ts";
import type { Problem } from "../../shared/errors/problem.ts";
import { isOffline } from "../../lab/local/choose-plan.ts";
import { readKubeconfig } from "./context.ts";
import type { Member } from "./machines.ts";
import { type Session, failOn } from "./session.ts";

const OUTCOME =
  "the machines are in the cluster, but its network is broken; correct it, and run the same command again";

/** Throws the cause if a path fails. Uses the context that the command has written. */
export async function checkPodNetwork(session: Session, cluster: string, machines: readonly Member[]): Promise<void> {
  const config = readKubeconfig(session);
  const context = `trireme-${cluster}`;
  const { host, port, tls } = contextSettings(config, context);
  const { client } = createAccess(await failoverAddresses(`${host}:${port}`, contextServers(config, context)), tls);
  const nodes = machines.map(({ name }) => name);
  const hasOutside = !isOffline({}, process.env.TRIREME_OFFLINE);
  const results = await checkNetworks(client, nodes, hasOutside).finally(() => client.close());
  failOn(networkProblems(results), OUTCOME);
}

/** Returns one problem for each cause, with the failed paths that precede it. Pure. */
function networkProblems(results: readonly CheckResult[]): Problem[] {
  const problems: Problem[] = [];
  let lines: string[] = [];
  for (const { check, command, message, remedy } of results.filter(({ level }) => level === "fail")) {
    lines.push(`${check}: ${message}`);
    if (remedy === undefined) continue;
    const fix = command === undefined ? remedy : `${remedy}. On that machine, as root:\n${command}`;
    problems.push({ id: "machine-unsuitable", message: lines.join("\n"), fix });
    lines = [];
  }
  return problems;
}
