import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { type Node, internalIpv4, isNodeReady } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { IMAGES_PATH } from "@trireme/contracts";
import { type ServingTls, checkAgent } from "@trireme/pki";
import { rejectUpgrade } from "@trireme/system";

/** Port of the agents' HTTPS server. */
const AGENT_PORT = 10_250;

/** Maximum number of peers to try per blob. After a push, every node has the blob. */
const MAX_PEERS = 16;

/** Idle timeout for a transfer. */
const IDLE_MS = 30_000;

/** Overall transfer timeout, so that a slow peer cannot block all copies. The next attempt resumes the download. */
const TRANSFER_MS = 600_000;

export interface PeersOptions {
  /** Name of this node. */
  readonly node: string;
  readonly nodes: { list(): readonly Node[] };
  readonly tls: ServingTls;
  readonly random?: () => number;
}

/** Sends requests to the agents of other nodes. */
export class Peers {
  private readonly options: PeersOptions;

  constructor(options: PeersOptions) {
    this.options = options;
  }

  /** Returns the names of all other nodes, ready or not. */
  names(): string[] {
    const { node, nodes } = this.options;
    return nodes.list().flatMap(({ metadata: { name } }) => (name === node ? [] : name));
  }

  /** Returns up to MAX_PEERS ready nodes, shuffled to spread the load. */
  list(): readonly Node[] {
    const { node, nodes, random = Math.random } = this.options;
    return nodes
      .list()
      .filter((one) => one.metadata.name !== node && isNodeReady(one))
      .map((one) => ({ one, order: random() }))
      .toSorted((a, b) => a.order - b.order)
      .slice(0, MAX_PEERS)
      .map(({ one }) => one);
  }

  /** Streams a blob from a peer, starting at `offset`. Throws NotFound if the peer does not have it. */
  async *read(node: Node, digest: string, offset: number): AsyncGenerator<Buffer> {
    const response = await this.open(node, `${IMAGES_PATH}blobs/${digest}?offset=${offset}`);
    if (response.statusCode !== 200) {
      response.destroy();
      throw new TriremeError(response.statusCode === 404 ? "NotFound" : "BadGateway", `status ${response.statusCode}`);
    }
    // Throws if the connection ends before the response is complete.
    for await (const chunk of response) yield chunk as Buffer;
  }

  /** Sends a GET request to the agent of a peer. */
  open(node: Node, path: string, totalMs = TRANSFER_MS, idleMs = IDLE_MS): Promise<IncomingMessage> {
    const { ca, cert, key } = this.options.tls;
    const { name } = node.metadata;
    const host = internalIpv4(node);
    if (host === undefined) throw new TriremeError("ServiceUnavailable", `node "${name}" has no address`);
    return new Promise((resolve, reject) => {
      const outgoing = request({
        host,
        port: AGENT_PORT,
        path,
        ca,
        cert,
        key,
        agent: false,
        signal: AbortSignal.timeout(totalMs),
        checkServerIdentity: (address, certificate) => checkAgent(name, address, certificate),
      });
      outgoing.setTimeout(idleMs, () =>
        outgoing.destroy(new TriremeError("Timeout", `no data received for ${idleMs} ms`)),
      );
      rejectUpgrade(outgoing);
      outgoing.once("error", reject).once("response", resolve).end();
    });
  }
}
