import { once } from "node:events";
import { connect } from "node:tls";
import { NODES, type Node, isNodeReady } from "@trireme/api";
import { errorFrom, pollUntil } from "@trireme/base";
import type { ApiClient, ContextSettings } from "@trireme/client";
import { checkNodeEscapes } from "./escapes.ts";
import { type NetworkContext, checkNetwork } from "./network-checks.ts";
import { checkNodeNetwork } from "./network.ts";
import { type CheckResult, fail, hasFailure, ok, warn } from "./result.ts";

const CONNECT_TIMEOUT_MS = 10_000;
/** Each check starts a few processes on its node and on up to three others. */
const MAX_NODES = 8;
/** A new node needs some seconds for its DNS server, and the others for their routes to it. */
const CONVERGENCE = { intervalMs: 1_000, timeoutMs: 30_000 };

/** Checks the readiness and the network of a cluster's nodes through its API. */
export async function checkNodes(
  client: ApiClient,
  hasOutside: boolean,
  contextOf: (node: string) => NetworkContext,
): Promise<CheckResult[]> {
  const { items } = await client.resource<Node>(NODES).list();
  const unready = items.filter((node) => !isNodeReady(node));
  const ready = items.filter(isNodeReady).map(({ metadata }) => metadata.name);
  return [
    ...unready.map(({ metadata: { name } }) =>
      fail(`node ${name}`, "not ready", "find the cause", `tri why node/${name}`),
    ),
    ...checkNodeEscapes(items),
    ...(await checkEach(client, ready, hasOutside, contextOf)),
  ];
}

/**
 * Checks the network of nodes that may just have started, and so repeats a check that fails. Returns the paths that have
 * not passed, and one result for all others.
 */
export async function checkNetworks(
  client: ApiClient,
  nodes: readonly string[],
  hasOutside: boolean,
): Promise<CheckResult[]> {
  let results: CheckResult[] = [];
  const passes = async (): Promise<boolean> => {
    results = await checkEach(client, nodes, hasOutside, () => ({}));
    return !hasFailure(results);
  };
  const hasPassed = await pollUntil(passes, CONVERGENCE);
  const { passed = [], others = [] } = Object.groupBy(results, ({ level }) => (level === "ok" ? "passed" : "others"));
  return hasPassed ? [ok("network of each node", `${passed.length} paths of \`tri doctor\` work`), ...others] : others;
}

async function checkEach(
  client: ApiClient,
  nodes: readonly string[],
  hasOutside: boolean,
  contextOf: (node: string) => NetworkContext,
): Promise<CheckResult[]> {
  const checked = await Promise.all(
    nodes.slice(0, MAX_NODES).map(async (node) => {
      const fact = await checkNodeNetwork(client, node, hasOutside).catch((thrown) => ({ error: errorFrom(thrown) }));
      return checkNetwork(fact, { ...contextOf(node), node });
    }),
  );
  const rest = nodes.slice(MAX_NODES);
  return [
    ...checked.flat(),
    ...(rest.length === 0
      ? []
      : [warn("network", `${rest.length} more nodes were not checked`, "run tri doctor on each")]),
  ];
}

/** Checks that the API certificate has the name that a kubeconfig context uses. `dataDir` is a flag of the fix. */
export async function checkContext(
  name: string,
  { host, port, tls }: ContextSettings,
  dataDir = "",
): Promise<CheckResult> {
  const check = `context ${name}`;
  const socket = connect({ ...tls, host, port });
  try {
    await once(socket, "secureConnect", { signal: AbortSignal.timeout(CONNECT_TIMEOUT_MS) });
    return ok(check, `${host}:${port} responds with a valid certificate`);
  } catch (thrown) {
    const { code, message } = thrown as NodeJS.ErrnoException;
    if (code === "ERR_TLS_CERT_ALTNAME_INVALID") {
      const command = `tri server --tls-san ${host}${dataDir} --install`;
      return fail(check, `the API certificate lacks the name ${host}`, "add it on each server", command);
    }
    const cause = code === "ABORT_ERR" ? `no response in ${CONNECT_TIMEOUT_MS / 1000} s` : message;
    return warn(check, `${host}:${port}: ${cause}`, "check the server in the kubeconfig, and that its port is open");
  } finally {
    socket.destroy();
  }
}
