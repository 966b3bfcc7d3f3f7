/** A fake agent for `node1` that redirects every dial to 127.0.0.1. */
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { Server, ServerCredentials, type ServerDuplexStream, status } from "@grpc/grpc-js";
import { readKeyPair } from "@trireme/pki";
import { type DialRequest, type DialResponse, NodeServiceService } from "@trireme/proto/trireme/node/v1/node";
import { AGENT_ADDRESS } from "./server-fixture.ts";

export interface AgentFixture {
  /** The `address:port uid` of each dial request received. */
  readonly dialed: readonly string[];
  readonly node: object;
  stop(): void;
}

/** Starts the fake agent. `dir` contains the node's key pair and the CA certificate. */
export async function startAgent(dir: string): Promise<AgentFixture> {
  const dialed: string[] = [];
  const agent = new Server();
  const dial = (call: ServerDuplexStream<DialRequest, DialResponse>): void => {
    call.once("data", ({ open }: DialRequest) => {
      dialed.push(`${open!.address}:${open!.port} ${open!.podUid}`);
      forward(call, open!.port);
    });
  };
  agent.addService(NodeServiceService, { dial, tunnel: () => undefined, logs: () => undefined });
  const { cert, key } = readKeyPair(dir, "node");
  const pairs = [{ cert_chain: Buffer.from(cert), private_key: Buffer.from(key) }];
  const credentials = ServerCredentials.createSsl(readFileSync(join(dir, "ca.crt")), pairs, true);
  await new Promise<void>((resolve, reject) => {
    agent.bindAsync(`${AGENT_ADDRESS}:10251`, credentials, (error) => (error === null ? resolve() : reject(error)));
  });
  const addresses = [{ type: "InternalIP", address: AGENT_ADDRESS }];
  const status = { addresses, conditions: [{ type: "Ready", status: "True" }] };
  return {
    dialed,
    node: { apiVersion: "v1", kind: "Node", metadata: { name: "node1" }, status },
    stop: () => agent.forceShutdown(),
  };
}

function forward(call: ServerDuplexStream<DialRequest, DialResponse>, port: number): void {
  const socket = connect({ host: "127.0.0.1", port, allowHalfOpen: true });
  const reply = (message: Partial<DialResponse>): void => {
    call.write({ data: Buffer.alloc(0), end: false, ...message });
  };
  let isOpen = false;
  socket.once("connect", () => {
    isOpen = true;
    reply({ opened: { errorCode: "" } });
  });
  socket.once("error", ({ code = "" }: NodeJS.ErrnoException) => {
    if (isOpen) call.emit("error", { code: status.ABORTED, details: code });
    else reply({ opened: { errorCode: code } });
  });
  socket.on("data", (data: Buffer) => reply({ data }));
  socket.once("end", () => reply({ end: true }));
  socket.once("close", () => call.end());
  call.on("data", ({ data }: DialRequest) => socket.write(data));
  call.once("end", () => socket.end());
  call.once("cancelled", () => socket.destroy());
}

/**
 * Returns [API path, object] pairs for a Service in `default` and its EndpointSlice, which route port 443 to `port`
 * through the fake agent.
 */
export function serviceAt(name: string, port: number): readonly (readonly [path: string, object: object])[] {
  const service = { kind: "Service", metadata: { name }, spec: { ports: [{ port: 443 }] } };
  const slice = {
    metadata: { name, labels: { "kubernetes.io/service-name": name } },
    addressType: "IPv4",
    endpoints: [{ addresses: ["192.0.2.1"] }],
    ports: [{ port }],
  };
  return [
    ["/api/v1/namespaces/default/services", service],
    ["/apis/discovery.k8s.io/v1/namespaces/default/endpointslices", slice],
  ];
}
