/** Goal: founding is idempotent, and clients detect a lost history. Method: a real member whose files are replaced. */
import { cpSync, renameSync, rmSync } from "node:fs";
import { issue } from "@trireme/pki";
import { type StoreClient, createStoreClient } from "@trireme/store-client";
import { memoryTmpdir, startTickingClock } from "@trireme/fixtures";
import { beforeEach, expect, it, onTestFinished } from "vitest";
import { StoreHarness } from "../testing/app-harness.ts";
import type { StoreConfig } from "./config.ts";
import { foundMember } from "./recover.ts";

let harness: StoreHarness;
let config: StoreConfig;
let client: StoreClient;
let connect: (to: StoreConfig) => StoreClient;
beforeEach(async () => {
  harness = await StoreHarness.create(memoryTmpdir(), startTickingClock());
  config = await harness.config("one", "127.1.9.1", { initialClusterState: "existing" });
  const pair = await issue({ ca: harness.ca, cn: "apiserver:one", o: "trireme:apiservers", client: true });
  connect = (to) => createStoreClient({ endpoints: [`${to.address}:${to.clientPort}`], tls: harness.files(pair) });
  client = connect(config);
  onTestFinished(() => client.close().then(() => harness.close()));
  await foundMember(config);
});

const put = () => client.put({ key: "k", value: Buffer.of(1) });

/** Starts the member, and returns what a watch has received after three writes. */
async function startWatched(): Promise<(number | string)[]> {
  await harness.start(config);
  const seen: (number | string)[] = [];
  client.watch(
    { key: "k", startRevision: 1 },
    { onEvents: (events) => seen.push(...events.map(({ kv }) => kv.version)), onEnd: ({ code }) => seen.push(code) },
  );
  await Promise.all([put(), put(), put()]);
  await expect.poll(() => seen).toEqual([1, 2, 3]);
  await harness.stop("one");
  return seen;
}

it("keeps its state and its watches if the founding is repeated", async () => {
  const seen = await startWatched();
  await foundMember(config);
  await expect(foundMember({ ...config, clusterToken: "other" })).rejects.toThrow("has the data of another member");
  await harness.start(config);
  await put();
  await expect.poll(() => seen).toEqual([1, 2, 3, 4]);
});

it("ends a watch when the revision goes back", async () => {
  cpSync(config.dataDir, `${config.dataDir}.old`, { recursive: true });
  const seen = await startWatched();
  rmSync(config.dataDir, { recursive: true });
  renameSync(`${config.dataDir}.old`, config.dataDir);
  await harness.start(config);
  await expect.poll(() => seen).toEqual([1, 2, 3, "Expired"]);
});

it("ends a watch before it returns a response of another cluster, also at a higher revision", async () => {
  const seen = await startWatched();
  const other = await harness.config("one", config.address, { dataDir: `${config.dataDir}.other` });
  await harness.start(other);
  const writer = connect(other);
  for (let i = 0; i < 5; i++) await writer.put({ key: "k", value: Buffer.of(2) });
  await writer.close();
  await harness.stop("one");
  await harness.start({ ...config, dataDir: other.dataDir });
  await client.readRevision();
  expect(seen).toEqual([1, 2, 3, "Expired"]);
});
