import type { IncomingMessage, ServerResponse } from "node:http";
import type { TLSSocket } from "node:tls";
import type { Node } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { AGENT_RECORDS_PATH, LOG_TIMEOUTS, type NodeQuery } from "@trireme/history";
import type { PathHandler } from "@trireme/telemetry";
import { callerOf } from "../../cluster/peer-identity.ts";
import { readBody, sendError, sendJson } from "../../cluster/http-json.ts";
import { queryLogs, queryPostMortems } from "./archive-queries.ts";
import type { PodArchive } from "./pod-archive.ts";
import type { UsageRecorder } from "./usage-recorder.ts";

export interface RecordsHandlerOptions {
  readonly archive: PodArchive;
  readonly usage: Pick<UsageRecorder, "query" | "queryTraffic" | "queryVolumes">;
  readonly nodes: { get(namespace: string, name: string): Node | undefined };
}

/** Serves the node's logs, post-mortems and usage to apiservers, which authorize their users. */
export class RecordsHandler implements PathHandler {
  readonly prefix = AGENT_RECORDS_PATH;
  private readonly options: RecordsHandlerOptions;

  constructor(options: RecordsHandlerOptions) {
    this.options = options;
  }

  async handle(path: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    try {
      if (request.method !== "POST" || callerOf(request.socket as TLSSocket, this.options.nodes).node !== undefined) {
        throw new TriremeError("Forbidden", "only apiservers may use this path");
      }
      const query = JSON.parse((await readBody(request)).toString()) as NodeQuery;
      const timeout = AbortSignal.timeout(LOG_TIMEOUTS.searchMs);
      sendJson(response, await this.run(path, query, () => timeout.aborted || request.socket.destroyed));
    } catch (thrown) {
      sendError(response, thrown);
    }
  }

  private async run(path: string, query: NodeQuery, isCancelled: () => boolean): Promise<object> {
    const { archive, usage } = this.options;
    if (path === "logs") return queryLogs(archive, query, isCancelled);
    if (path === "post-mortems") return queryPostMortems(archive, query);
    if (path === "usage") return usage.query(query);
    if (path === "traffic") return usage.queryTraffic(query);
    if (path === "volume-usage") return usage.queryVolumes(query);
    throw new TriremeError("NotFound", `no such path: ${path}`);
  }
}
