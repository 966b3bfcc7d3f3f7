/**
 * Goal: watches at the HTTP and gRPC APIs are complete, ordered and free of duplicates. Method: open watches before and
 * during bursts of concurrent writes, and compare their events with the responses to the writes. Bookmarks are off
 * for HTTP, since they would wake up a stuck watch.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { credentials } from "@grpc/grpc-js";
import { CONFIGMAPS, type KubeObject } from "@trireme/api";
import { type ApiClient, createApiClient } from "@trireme/client";
import { GRPC_TO_ADDRESS, readKeyPair } from "@trireme/pki";
import {
  EventType,
  ManifestServiceClient,
  WatchRequest,
  type WatchResponse,
} from "@trireme/proto/trireme/api/v1/manifest";
import { afterAll, beforeAll, expect, it } from "vitest";
import { eventTypeName } from "../../testing/grpc-fixture.ts";
import { type ServerFixture, startServer } from "../../testing/server-fixture.ts";

const BURSTS = 4;
const WRITERS = 40;

let server: ServerFixture;
let http1: ApiClient;
let http2: ApiClient;
let grpc: ManifestServiceClient;
const stopped = new AbortController();

beforeAll(async () => {
  server = await startServer();
  const ca = readFileSync(join(server.dir, "ca.crt"));
  const { cert, key } = readKeyPair(server.dir, "admin");
  const options = { servers: [`127.0.0.1:${server.ports.rest}`], ca, cert, key, userAgent: "test" };
  http1 = createApiClient(options);
  http2 = createApiClient({ ...options, http2: true });
  const secure = credentials.createSsl(ca, Buffer.from(key), Buffer.from(cert));
  grpc = new ManifestServiceClient(`127.0.0.1:${server.ports.grpc}`, secure, GRPC_TO_ADDRESS);
});

afterAll(async () => {
  stopped.abort();
  for (const client of [http1, http2, grpc]) client.close();
  await server.stop();
});

interface Change {
  readonly type: string;
  readonly name: string;
  readonly revision: number;
}

function changeOf(type: string, { metadata }: KubeObject): Change {
  return { type, name: metadata.name, revision: Number(metadata.resourceVersion) };
}

interface Watch {
  readonly api: string;
  readonly from: number;
  readonly received: unknown[];
}

/** Opens a watch at each API. Errors are recorded like events, so that they fail the comparison. */
function openWatches(from: number): Watch[] {
  const options = { resourceVersion: String(from), allowBookmarks: false };
  const rest = Object.entries({ http1, http2 }).map(([api, client]) => {
    const received: unknown[] = [];
    client
      .resource<KubeObject>(CONFIGMAPS, "default")
      .watch({ ...options, signal: stopped.signal }, ({ type, object }) => received.push(changeOf(type, object)))
      .catch((error: unknown) => received.push(error));
    return { api, from, received };
  });
  const received: unknown[] = [];
  const call = grpc.watch(WatchRequest.fromPartial({ resource: CONFIGMAPS, namespace: "default", ...options }));
  call.on("data", ({ eventType, json }: WatchResponse) => {
    if (eventType !== EventType.HEARTBEAT)
      received.push(changeOf(eventTypeName(eventType), JSON.parse(json.toString())));
  });
  call.on("error", (error) => received.push(error));
  stopped.signal.addEventListener("abort", () => call.cancel());
  return [...rest, { api: "grpc", from, received }];
}

it("watches deliver every write of a burst once and in order", { timeout: 120_000 }, async () => {
  const maps = http1.resource<KubeObject>(CONFIGMAPS, "default");
  const watches = openWatches(Number((await maps.list()).resourceVersion));
  const written: Change[] = [];
  const write = async (name: string, isWatched: boolean): Promise<void> => {
    const created = changeOf("ADDED", await maps.create({ metadata: { name } }));
    written.push(created);
    if (isWatched) watches.push(...openWatches(created.revision));
    for (const step of ["1", "2", "3"]) {
      written.push(changeOf("MODIFIED", await maps.patch(name, { type: "merge", body: { data: { step } } })));
    }
  };
  for (let burst = 0; burst < BURSTS; burst++) {
    await Promise.all(Array.from({ length: WRITERS }, (_, i) => write(`map-${burst}-${i}`, i === WRITERS / 2)));
    written.sort((a, b) => a.revision - b.revision);
    // No write follows until all watches have caught up, so none can depend on a later event to wake it up.
    for (const { api, from, received } of watches) {
      const expected = written.filter(({ revision }) => revision > from);
      await expect.poll(() => received, { message: `${api} from ${from}`, timeout: 20_000 }).toEqual(expected);
    }
  }
});
