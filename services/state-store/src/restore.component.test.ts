/**
 * Goal: restoring a backup creates a new cluster that has every write acknowledged before the backup, but none of the
 * old cluster's members, revisions or fences. Method: restore intact and corrupt backups onto real members.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import {
  type MemberListResponse,
  PutRequest,
  type PutResponse,
  RangeRequest,
  type RangeResponse,
  type SnapshotResponse,
} from "@trireme/proto/etcdserverpb/rpc";
import { silentLogger } from "@trireme/telemetry";
import { RESTORE_REVISION_BUMP } from "@trireme/mvcc";
import { memoryTmpdir, startTickingClock } from "@trireme/fixtures";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Clients, StoreHarness, call } from "../testing/app-harness.ts";
import type { StoreConfig } from "./config.ts";
import { exportStore, restoreStore } from "./restore.ts";

const bytes = (value: string): Buffer => Buffer.from(value);
const put = (etcd: Clients, key: string, value: string): Promise<PutResponse> =>
  call((done) => etcd.kv.put(PutRequest.fromPartial({ key: bytes(key), value: bytes(value) }), done));
const get = (etcd: Clients, key: string, revision = 0n): Promise<RangeResponse> =>
  call((done) => etcd.kv.range(RangeRequest.fromPartial({ key: bytes(key), revision }), done));
let harness: StoreHarness;
let file: string;
let lastRevision: bigint;
let oldMembers: MemberListResponse;
beforeAll(async () => {
  harness = await StoreHarness.create(memoryTmpdir(), startTickingClock());
  const config = await harness.config("one", "127.0.0.1");
  await harness.start(config);
  const etcd = harness.clients(config);
  for (let i = 0; i < 50; i++) await put(etcd, `k${i}`, `v${i}`);
  await put(etcd, "fences/relay", "held");
  await put(etcd, "host-one", "a member");
  const pieces: Uint8Array[] = [];
  let revision = 0n;
  for await (const piece of etcd.maintenance.snapshot({}) as AsyncIterable<SnapshotResponse>) {
    if (pieces.length === 0) revision = piece.header!.revision;
    pieces.push(piece.blob);
  }
  expect(revision).toBe((await get(etcd, "k0")).header!.revision);
  file = path.join(harness.dir, "backup");
  writeFileSync(file, Buffer.concat(pieces));
  await put(etcd, "after", "lost");
  lastRevision = (await get(etcd, "k0")).header!.revision;
  oldMembers = await call((done) => etcd.cluster.memberList({ linearizable: true }, done));
  await harness.stop("one");
});
afterAll(() => harness.close());

const restore = (config: StoreConfig, from = file): Promise<void> =>
  restoreStore({ config, file: from, omitKeys: ["fences/", "host-{member}"], log: silentLogger });

describe("a restored cluster", () => {
  it("contains the data of the backup, with a new cluster ID and bumped revisions", async () => {
    const config = await harness.config("two", "127.0.0.1", { clusterToken: "restored" });
    await restore(config);
    expect(existsSync(`${config.dataDir}.restoring`)).toBe(false);
    // The identity is stored on disk, so changed flags are ignored.
    await harness.start({ ...config, clusterToken: "another" });
    const etcd = harness.clients(config);
    for (let i = 0; i < 50; i++) expect((await get(etcd, `k${i}`)).kvs[0]!.value.toString()).toBe(`v${i}`);
    for (const key of ["after", "fences/relay", "host-one"]) expect((await get(etcd, key)).kvs).toEqual([]);
    const { header } = await put(etcd, "new", "1");
    expect(header!.revision).toBe(lastRevision - 1n + BigInt(RESTORE_REVISION_BUMP) + 1n);
    await expect(get(etcd, "k0", lastRevision)).rejects.toThrow("compacted");
    const members: MemberListResponse = await call((done) => etcd.cluster.memberList({ linearizable: true }, done));
    expect(members.members.map((member) => member.name)).toEqual(["two"]);
    expect(members.header!.clusterId).not.toBe(oldMembers.header!.clusterId);
    expect(members.members[0]!.ID).not.toBe(oldMembers.members[0]!.ID);
    // The restored member must be able to restart from its own WAL.
    await harness.stop("two");
    await harness.start(config);
    expect((await get(harness.clients(config), "new")).kvs[0]!.value.toString()).toBe("1");
  });

  it("contains the last write if the backup is made from the files of a stopped member", async () => {
    const exported = path.join(harness.dir, "exported");
    const { dataDir } = await harness.config("one", "127.0.0.1");
    expect((await exportStore(dataDir, exported, silentLogger)).revision).toBe(Number(lastRevision));
    const config = await harness.config("four", "127.0.0.1", { clusterToken: "exported" });
    await restore(config, exported);
    await harness.start(config);
    expect((await get(harness.clients(config), "after")).kvs[0]!.value.toString()).toBe("lost");
  });

  it("never replaces a directory that has files", async () => {
    const config = await harness.config("one", "127.0.0.1");
    for (const dataDir of [config.dataDir, harness.dir])
      await expect(restore({ ...config, dataDir })).rejects.toThrow("is not empty");
  });

  it("is not created from a damaged backup", async () => {
    const config = await harness.config("three", "127.0.0.1");
    const backup = readFileSync(file);
    const flipped = Buffer.from(backup);
    flipped[flipped.length >> 1]! ^= 1;
    const damaged = path.join(harness.dir, "damaged");
    for (const content of [
      flipped,
      backup.subarray(0, -1),
      backup.subarray(0, 100),
      Buffer.alloc(0),
      Buffer.alloc(700),
    ]) {
      writeFileSync(damaged, content);
      await expect(restore(config, damaged)).rejects.toThrow();
      expect(existsSync(config.dataDir)).toBe(false);
    }
  });
});
