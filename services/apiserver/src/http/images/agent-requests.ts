import { once } from "node:events";
import { type IncomingMessage, request as httpRequest } from "node:http";
import { type Duplex, Readable } from "node:stream";
import type { Node } from "@trireme/api";
import { TriremeError, errorFrom } from "@trireme/base";
import { errorFromResponse } from "@trireme/client";
import { rejectUpgrade } from "@trireme/system";
import { type Agents, connectToAgent } from "../../egress/agents.ts";
import { secure } from "../../egress/dialer.ts";
import type { Endpoints } from "../../egress/endpoints.ts";
import { readBody } from "../body.ts";
import { AGENT_HTTPS_PORT } from "../proxy/resource-proxy.ts";

export type AgentBody = Buffer | string | Readable;

/** Posts to the HTTPS server of a node's agent and parses the response. Throws its error, or ServiceUnavailable. */
export type PostToAgent = <T>(node: Node, path: string, body: AgentBody, signal: AbortSignal) => Promise<T>;

export interface AgentParts {
  readonly endpoints: Pick<Endpoints, "ofNode">;
  readonly agents: Pick<Agents, "tlsOf">;
}

export function createPostToAgent({ agents, endpoints }: AgentParts): PostToAgent {
  return async <T>(node: Node, path: string, body: AgentBody, signal: AbortSignal): Promise<T> => {
    const { name } = node.metadata;
    let connection: Duplex | undefined;
    let status: number;
    let content: Buffer;
    try {
      const target = endpoints.ofNode(node, AGENT_HTTPS_PORT)[0]!;
      const socket = await secure(await connectToAgent(target, signal), agents.tlsOf(name, target.address));
      connection = socket;
      const request = httpRequest({ method: "POST", path, signal, createConnection: () => socket });
      // An error while reading the response is also emitted on the request, and must not go unhandled.
      request.on("error", () => undefined);
      rejectUpgrade(request);
      if (body instanceof Readable) body.pipe(request);
      else request.end(body);
      const [response] = (await once(request, "response")) as [IncomingMessage];
      status = response.statusCode ?? 0;
      content = await readBody(response, undefined);
    } catch (cause) {
      throw new TriremeError("ServiceUnavailable", `node "${name}": ${errorFrom(cause).message}`, { cause });
    } finally {
      connection?.destroy();
    }
    if (status !== 200) throw errorFromResponse(status, content);
    return JSON.parse(content.toString()) as T;
  };
}
