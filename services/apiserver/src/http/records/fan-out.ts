import { type Node, findCondition } from "@trireme/api";
import { Semaphore, errorFrom, hasCode, untilAborted } from "@trireme/base";
import { AGENT_RECORDS_PATH, type NodeQuery } from "@trireme/history";
import { Shares } from "@trireme/overload";
import type { Logger } from "@trireme/telemetry";
import type { PostToAgent } from "../images/agent-requests.ts";

/** With responses of about 2 MiB, these bound a server's memory and its connections to each agent. Other queries wait. */
const MAX_QUERIES = { total: 12, perGroup: 3 };
const NODES_PER_QUERY = 8;
/** Default timeout of one node. */
const NODE_TIMEOUT_MS = 4000;
/** No more nodes are called this long after the first ones may have timed out. */
const LATER_CALLS_MS = 10_000;
/** Maximum number and length of the problems that a node reports itself. */
const MAX_NODE_PROBLEMS = 2;
const MAX_PROBLEM_LENGTH = 200;

export interface FanOutRequest {
  /** The path below {@link AGENT_RECORDS_PATH}. */
  readonly path: string;
  readonly query: NodeQuery;
  readonly nodes: readonly Node[];
  readonly nodeTimeoutMs?: number | undefined;
  /** A node for which it returns false has the default timeout. */
  readonly hadPod?: (node: string) => boolean;
  /** The user whose share of the concurrent queries is used. */
  readonly flow: string;
  readonly signal: AbortSignal;
}

/** Sends a query to the agents of several nodes. */
export class FanOut {
  private readonly post: PostToAgent;
  private readonly log: Logger;
  private readonly queries = new Shares(MAX_QUERIES);

  constructor(post: PostToAgent, log: Logger) {
    this.post = post;
    this.log = log;
  }

  /** Passes each response to `merge`, which throws if it is malformed. Returns the problems, each with its node. */
  run(request: FanOutRequest, merge: (response: unknown, node: string) => void): Promise<string[]> {
    return this.queries.run(request.flow, () => this.callAll(request, merge), request.signal);
  }

  private async callAll(request: FanOutRequest, merge: (response: unknown, node: string) => void): Promise<string[]> {
    const { nodes, nodeTimeoutMs = NODE_TIMEOUT_MS, path, query, signal } = request;
    const deadline = AbortSignal.timeout(nodeTimeoutMs + LATER_CALLS_MS);
    const body = JSON.stringify(query);
    const call = async (node: Node): Promise<readonly string[]> => {
      signal.throwIfAborted();
      if (isUnreachable(node)) return ["it is unreachable"];
      if (deadline.aborted) return ["the query timed out before this node was called"];
      const timeoutMs = request.hadPod?.(node.metadata.name) === false ? NODE_TIMEOUT_MS : nodeTimeoutMs;
      const timeout = AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]);
      try {
        // Connecting to an agent and the TLS handshake have longer timeouts of their own.
        const response = await untilAborted(this.post(node, AGENT_RECORDS_PATH + path, body, timeout), timeout);
        merge(response, node.metadata.name);
        const { problems } = response as { readonly problems: readonly string[] };
        return problems.slice(0, MAX_NODE_PROBLEMS).map((text) => text.slice(0, MAX_PROBLEM_LENGTH));
      } catch (thrown) {
        // The error may contain addresses and paths, which are not for tenants.
        this.log.debug("failed to read records of node", { node: node.metadata.name, err: errorFrom(thrown) });
        return [timeout.aborted || hasCode(thrown, "ServiceUnavailable") ? "it did not respond" : "the query failed"];
      }
    };
    const calls = new Semaphore(NODES_PER_QUERY);
    const problemsOf = async (node: Node): Promise<string[]> =>
      (await calls.run(() => call(node))).map((text) => `node "${node.metadata.name}": ${text}`);
    return (await Promise.all(nodes.map(problemsOf))).flat();
  }
}

/** Whether the node's heartbeats have stopped. A node that reports itself as not ready can still respond. */
function isUnreachable({ status }: Node): boolean {
  return findCondition(status, "Ready", "Unknown") !== undefined;
}
