/** A client of DeployService without retries, on a cluster with real controllers. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type ClientReadableStream, Metadata, credentials, status } from "@grpc/grpc-js";
import { type KubeObject, NAMESPACES, ROLEBINDINGS } from "@trireme/api";
import { pollUntil } from "@trireme/base";
import { connect } from "@trireme/grpc-client";
import { GRPC_TO_ADDRESS } from "@trireme/pki";
import {
  type Accepted,
  DeployRequest,
  type DeployResponse,
  DeployServiceClient,
  type Progress,
  type Result,
  RemoveRequest,
  RollbackRequest,
  WaitRequest,
} from "@trireme/proto/trireme/api/v1/deploy";
import { ManifestServiceClient } from "@trireme/proto/trireme/api/v1/manifest";
import { startCluster } from "../guards/cluster.ts";

/** What a stream has delivered so far. */
export interface Stream {
  readonly cases: string[];
  readonly progress: Progress[];
  accepted?: Accepted;
  result?: Result;
  /** Resolves at the end, with the name and the message of the status. */
  readonly ended: Promise<Omit<Stream, "ended"> & { code: string; details: string; metadata: Metadata }>;
  cancel(): void;
}

function collect(call: ClientReadableStream<DeployResponse>): Stream {
  const ended = Promise.withResolvers<Awaited<Stream["ended"]>>();
  const stream: Stream = { cases: [], progress: [], ended: ended.promise, cancel: () => call.cancel() };
  call.on("data", ({ event }: DeployResponse) => {
    stream.cases.push(event!.$case);
    if (event!.$case === "progress") stream.progress.push(event!.value);
    else Object.assign(stream, { [event!.$case]: event!.value });
  });
  // The status may arrive before the last messages are read.
  call.on("error", () => {});
  call.on("status", ({ code, details, metadata }) =>
    setImmediate(() => ended.resolve({ ...stream, code: status[code]!, details, metadata })),
  );
  return stream;
}

/** Unlike `expect.poll`, it works in concurrent tests. */
export const until = (check: () => unknown): Promise<unknown> =>
  pollUntil(check, { intervalMs: 20, timeoutMs: 30_000, message: `timed out waiting for ${String(check)}` });

function as(user: string): Metadata {
  const metadata = new Metadata();
  metadata.set("impersonate-user", user);
  return metadata;
}

export async function startDeployCluster() {
  const cluster = await startCluster();
  const { client, server } = cluster;
  const [ca, key, cert] = ["ca.crt", "admin.key", "admin.crt"].map((name) => readFileSync(join(server.dir, name)));
  const channel = [`127.0.0.1:${server.ports.grpc}`, credentials.createSsl(ca, key, cert), GRPC_TO_ADDRESS] as const;
  const deploys = new DeployServiceClient(...channel);
  const manifests = new ManifestServiceClient(...channel);
  const admin = connect({ servers: [channel[0]], ca, key, cert, timeoutMs: 30_000, heartbeatTimeoutMs: 60_000 });
  return {
    ...cluster,
    /** The published client, with the rights of an administrator. */
    admin,
    manifests,
    /** Creates a namespace. Its calls are those of the user of the same name, who has only the role `edit` in it. */
    async tenant(namespace: string) {
      await client.resource<KubeObject>(NAMESPACES).create({ metadata: { name: namespace } });
      const binding = { roleRef: { kind: "ClusterRole", name: "edit" }, subjects: [{ kind: "User", name: namespace }] };
      await client.resource<KubeObject>(ROLEBINDINGS, namespace).create({ metadata: { name: "edit" }, ...binding });
      return {
        deploy: (request: Partial<DeployRequest>) =>
          collect(deploys.deploy(DeployRequest.fromPartial({ namespace, ...request }), as(namespace))),
        rollback: (request: Partial<RollbackRequest>) =>
          collect(deploys.rollback(RollbackRequest.fromPartial({ namespace, ...request }), as(namespace))),
        remove: (request: Partial<RemoveRequest>) =>
          collect(deploys.remove(RemoveRequest.fromPartial({ namespace, ...request }), as(namespace))),
        wait(group: string, resource: string, name: string, options: Partial<WaitRequest> = {}) {
          const object = { resource: { group, version: "v1", resource }, namespace, name };
          return collect(deploys.wait(WaitRequest.fromPartial({ object, ...options }), as(namespace)));
        },
      };
    },
    async stop() {
      admin.close();
      deploys.close();
      manifests.close();
      await cluster.stop();
    },
  };
}
