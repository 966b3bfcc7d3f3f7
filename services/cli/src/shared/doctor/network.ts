import { readFileSync } from "node:fs";
import { request } from "node:https";
import { text } from "node:stream/consumers";
import { TriremeError } from "@trireme/base";
import { type ApiClient, errorFromResponse } from "@trireme/client";
import { type FirewallChain, NETWORK_CHECK_PATH, type NetworkCheck } from "@trireme/contracts";
import { type Machine, PORTS } from "@trireme/machine";

/** A check takes about a second, and ten if paths fail. The margin is for a loaded machine. */
const CHECK_TIMEOUT_MS = 60_000;
const CONNECT_TIMEOUT_MS = 10_000;

const pathOf = (hasOutside: boolean): string => `${NETWORK_CHECK_PATH}check?outside=${hasOutside}`;

/** Runs the network check of a node through the API. */
export async function checkNodeNetwork(client: ApiClient, node: string, hasOutside: boolean): Promise<NetworkCheck> {
  const url = `/api/v1/nodes/${encodeURIComponent(node)}/proxy${pathOf(hasOutside)}`;
  const { status, body } = await client.raw("POST", url, { timeoutMs: CHECK_TIMEOUT_MS });
  return parse(status, body);
}

/**
 * Runs the network check of this machine with the node's own certificate, so that it needs no apiserver. Throws BadGateway
 * if the agent's port is filtered, and Timeout if the agent hangs.
 */
export function checkOwnNetwork(host: Pick<Machine, "dir" | "address">, hasOutside: boolean): Promise<NetworkCheck> {
  return new Promise((resolve, reject) => {
    const outgoing = request({
      method: "POST",
      host: host.address,
      port: PORTS.agentHttps,
      path: pathOf(hasOutside),
      agent: false,
      cert: readFileSync(`${host.dir}/pki/node.crt`),
      key: readFileSync(`${host.dir}/pki/node.key`),
      // The address is this machine's own, and the node CA is not on its disk.
      rejectUnauthorized: false,
    });
    const abortAfter = (ms: number): NodeJS.Timeout => {
      const error = (): Error =>
        outgoing.socket?.connecting
          ? new TriremeError(
              "BadGateway",
              `connections of this machine to its own port ${PORTS.agentHttps} are dropped`,
            )
          : new TriremeError("Timeout", `the agent did not respond in ${ms / 1000} s`);
      return setTimeout(() => outgoing.destroy(error()), ms).unref();
    };
    const connecting = abortAfter(CONNECT_TIMEOUT_MS);
    abortAfter(CHECK_TIMEOUT_MS);
    outgoing.on("socket", (socket) => socket.once("secureConnect", () => clearTimeout(connecting)));
    outgoing.on("response", (response) => {
      resolve(text(response).then((body) => parse(response.statusCode ?? 0, Buffer.from(body))));
    });
    outgoing.on("error", reject).end();
  });
}

function parse(status: number, body: Buffer): NetworkCheck {
  if (status !== 200) throw errorFromResponse(status, body);
  const { paths, droppedBy } = JSON.parse(body.toString()) as NetworkCheck;
  // The names become part of a command that an administrator pastes, and the node may be compromised.
  const isPlain = ({ family, table, chain }: FirewallChain): boolean => /^[\w./-]+$/.test(family + table + chain);
  return { paths, droppedBy: droppedBy.filter(isPlain) };
}
