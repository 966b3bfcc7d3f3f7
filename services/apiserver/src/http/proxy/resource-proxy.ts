import type { Duplex } from "node:stream";
import type { ConnectionOptions } from "node:tls";
import type { KubeObject, Node, Pod, Service } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { IMAGES_PATH, REPOSITORIES_PATH } from "@trireme/contracts";
import { Shares } from "@trireme/overload";
import { type Agents, connectToAgent } from "../../egress/agents.ts";
import { type DialTarget, type Dialer, secure } from "../../egress/dialer.ts";
import type { Endpoints } from "../../egress/endpoints.ts";
import type { ResourceOperations } from "../../pipeline/operations.ts";
import type { NamedTarget } from "../../request/request.ts";
import { flowOf } from "../../request/user.ts";
import type { Exchange } from "../exchange.ts";
import { forwardRequest } from "./forward.ts";

/** Port of the agent's HTTPS server, which implements a subset of the kubelet API. */
export const AGENT_HTTPS_PORT = 10_250;

/**
 * Limits on proxied connections from one apiserver to one node, in total and per user. An agent accepts four times the
 * total.
 */
const MAX_PER_NODE = { total: 512, perGroup: 128 };

interface Located {
  readonly targets: readonly DialTarget[];
  readonly tls: ConnectionOptions | undefined;
}

/** Serves the `proxy` subresource of pods, Services and nodes. */
export class ResourceProxy {
  private readonly operations: Pick<ResourceOperations, "connect" | "get">;
  private readonly endpoints: Endpoints;
  private readonly dialer: Dialer;
  private readonly agents: Pick<Agents, "tlsOf">;
  private readonly connections = new Map<string, Shares>();

  constructor(
    operations: Pick<ResourceOperations, "connect" | "get">,
    parts: { readonly endpoints: Endpoints; readonly dialer: Dialer; readonly agents: Pick<Agents, "tlsOf"> },
  ) {
    this.operations = operations;
    this.endpoints = parts.endpoints;
    this.dialer = parts.dialer;
    this.agents = parts.agents;
  }

  /** Forwards an authorized request. `path` is the part of the request's path after `proxy`. */
  async serve(exchange: Exchange, target: NamedTarget, path: string): Promise<void> {
    const { caller, method, request, response, signal, upgrade } = exchange;
    const query = /\?.*$/s.exec(request.url ?? "")?.[0] ?? "";
    if (path === "" && upgrade === undefined && (method === "GET" || method === "HEAD")) {
      // Redirect to add a trailing slash, or relative links would resolve against the parent of `proxy`.
      response.statusCode = 301;
      response.setHeader("location", `${exchange.path}/${query}`);
      response.end();
      return;
    }
    // The agent would serve these with the rights of a server.
    if (target.resource.resource === "nodes" && path.startsWith(REPOSITORIES_PATH))
      throw new TriremeError("Forbidden", "backups are not served through the proxy of a node");
    const { targets, tls } = await this.locate(target);
    await this.operations.connect(caller, target, path === "" ? {} : { path });
    const release = this.admit(targets[0]!.node, flowOf(caller.actor ?? caller.user).key);
    let connection: Duplex | undefined;
    try {
      // The tunnel would encrypt images twice. Other paths keep it, so that `tri doctor` can report a blocked port.
      const isAgent = target.resource.resource === "nodes" && targets[0]!.port === AGENT_HTTPS_PORT;
      const isDirect = isAgent && path.startsWith(IMAGES_PATH);
      connection = await (isDirect ? connectToAgent(targets[0]!, signal) : this.dialer.dial(targets, signal));
      if (tls !== undefined) connection = await secure(connection, { ...tls, ALPNProtocols: ["http/1.1"] });
      const prefix = exchange.path.slice(0, exchange.path.length - path.length);
      await forwardRequest(exchange, connection, { prefix, path: path || "/", query });
    } finally {
      connection?.destroy();
      release();
    }
  }

  private async locate(target: NamedTarget): Promise<Located> {
    const { resource, namespace } = target;
    const { scheme, name, port } = proxyNameOf(resource.singular, target.name);
    const { object } = await this.operations.get({ resource, namespace, name });
    // As in Kubernetes, skip TLS verification: the user chose the pod, and there is no hostname to verify.
    const tls = scheme === "https" ? { rejectUnauthorized: false } : undefined;
    if (resource.resource === "pods") {
      return { targets: this.endpoints.ofPod(object as Pod, port, tls === undefined ? 80 : 443), tls };
    }
    if (resource.resource === "services") return { targets: this.endpoints.ofService(object as Service, port), tls };
    return this.locateNode(object, port, tls);
  }

  private locateNode(node: KubeObject, port: string, tls: ConnectionOptions | undefined): Located {
    const number = port === "" ? AGENT_HTTPS_PORT : Number(port);
    const targets = this.endpoints.ofNode(node as Node, number);
    if (number !== AGENT_HTTPS_PORT) return { targets, tls };
    return { targets, tls: this.agents.tlsOf(node.metadata.name, targets[0]!.address) };
  }

  /** Acquires a connection slot and returns its release function. Throws TooManyRequests. */
  private admit(node: string, user: string): () => void {
    const shares = this.connections.get(node) ?? new Shares(MAX_PER_NODE);
    const release = shares.tryAcquire(user);
    if (release === undefined) {
      throw new TriremeError("TooManyRequests", `too many proxied requests to node "${node}", please try again later`, {
        details: { retryAfterSeconds: 1 },
      });
    }
    this.connections.set(node, shares);
    return () => {
      release();
      if (shares.used === 0) this.connections.delete(node);
    };
  }
}

/** Parses `<name>`, `<name>:<port>` or `<scheme>:<name>:<port>`, in which the port may be empty. Throws BadRequest. */
export function proxyNameOf(
  kind: string,
  text: string,
): { readonly scheme: "http" | "https"; readonly name: string; readonly port: string } {
  const parts = text.split(":");
  const [scheme, name, port = ""] = parts.length === 3 ? parts : ["", ...parts];
  if (parts.length > 3 || !["", "http", "https"].includes(scheme!) || name === undefined || name === "") {
    throw new TriremeError("BadRequest", `invalid ${kind} request "${text}"`);
  }
  return { scheme: scheme === "https" ? "https" : "http", name, port };
}
