/**
 * Goal: a damaged member replaces itself, unless it must not. Method: three real members, and damage to the files of a
 * stopped one. test/sim adds crashes and network faults at every step.
 */
import { cpSync, existsSync, mkdirSync, readFileSync, readdirSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { REPLACEMENTS_FILE, STORE_DAMAGE_FILE } from "@trireme/base";
import { rangeOp } from "@trireme/mvcc";
import { issue } from "@trireme/pki";
import { AlarmRequest_AlarmAction, AlarmType, PutRequest } from "@trireme/proto/etcdserverpb/rpc";
import { memoryTmpdir, startTickingClock } from "@trireme/fixtures";
import { afterAll, beforeAll, beforeEach, expect, it } from "vitest";
import { StoreHarness, call } from "../testing/app-harness.ts";
import type { StoreConfig } from "./config.ts";
import { readDamage } from "./membership/damage.ts";
import { requestWithoutId } from "./membership/join.ts";
import { foundMember } from "./recover.ts";

let harness: StoreHarness;
let configs: StoreConfig[];
let victim: StoreConfig;
let dir: string;

beforeAll(async () => {
  harness = await StoreHarness.create(memoryTmpdir(), startTickingClock());
  const own = await Promise.all(["a", "b", "c"].map((name, at) => harness.config(name, `127.1.12.${at + 1}`)));
  const initialCluster = new Map(own.flatMap((config) => [...config.initialCluster]));
  configs = own.map((one) => ({
    ...one,
    initialCluster,
    initialClusterState: "existing",
    hostDir: `${one.dataDir}.host`,
  }));
  victim = configs[2]!;
  dir = victim.dataDir;
  for (const config of configs) await foundMember(config);
  for (const config of configs) await harness.start(config);
  await put();
});
afterAll(() => harness.close());
beforeEach(() => rmSync(victim.hostDir!, { recursive: true, force: true }));

const replica = (name: string) => harness.apps.get(name)!.replica;
const fileIn = (folder: string, from = dir): string =>
  `${from}/${folder}/${readdirSync(`${from}/${folder}`).find((name) => name.endsWith(folder))}`;
const stateOf = async () => (await readDamage(dir))?.state;

/** Writes through the victim, which then has the entry on its disk. */
async function put(): Promise<void> {
  const { kv } = harness.clients(victim);
  await call((done) => kv.put(PutRequest.fromPartial({ key: Buffer.from("k") }), done));
}

function flip(file: string, at: number): void {
  const bytes = readFileSync(file);
  bytes[at]! ^= 1;
  writeFileSync(file, bytes);
}

/** Stops the victim, runs `damage` and starts it with `start`. It must then vote under a new ID, with all data. */
async function expectReplaced(damage: () => unknown, start = (): Promise<unknown> => harness.start(victim)) {
  const { id } = replica("c").status();
  const { kvs } = replica("c").store.range(rangeOp("k"));
  await harness.stop("c");
  await damage();
  await start();
  await expect.poll(stateOf).toBeUndefined();
  expect(replica("c").status().conf).toMatchObject({ voters: { length: 3 }, learners: [] });
  expect(replica("c").store.members.isRemoved(id)).toBe(true);
  expect(replica("c").store.range(rangeOp("k")).kvs[0]!.version).toBe(kvs[0]!.version);
}

/** The first start finds the damage and exits. */
async function startTwice(): Promise<void> {
  await harness.start(victim);
  await expect.poll(() => harness.damaged.pop()).toBe("c");
  await harness.stop("c");
  await harness.start(victim);
}

it("replaces a member with a wrong byte in its WAL, and keeps only its latest files", async () => {
  writeFileSync(`${dir}/wal/earlier.damaged`, "");
  writeFileSync(`${dir}/wal/notes`, "");
  // The leader must not insist on sending a damaged snapshot.
  for (const { dataDir } of configs.slice(0, 2)) flip(fileIn("snap", dataDir), 20);
  await expectReplaced(() => flip(fileIn("wal"), 9));
  expect(readdirSync(`${dir}/wal`)).toEqual(["0000000000000001.wal", "0000000000000001.wal.damaged", "notes"]);
});

it("replaces a member that starts from an old copy of its files", async () => {
  cpSync(dir, `${dir}.old`, { recursive: true });
  await put();
  await expectReplaced(() => cpSync(`${dir}.old`, dir, { recursive: true }), startTwice);
});

it("replaces a member whose record of a damage is unreadable", async () => {
  await expectReplaced(() => writeFileSync(`${dir}/${STORE_DAMAGE_FILE}`, "{"));
});

it("replaces a member for which the majority has raised the CORRUPT alarm", async () => {
  const { maintenance } = harness.clients(configs[0]!);
  await call((done) =>
    maintenance.alarm(
      { action: AlarmRequest_AlarmAction.ACTIVATE, alarm: AlarmType.CORRUPT, memberID: replica("c").status().id },
      done,
    ),
  );
  await expect.poll(() => harness.damaged.pop()).toBe("c");
  await expectReplaced(() => undefined);
  expect(replica("c").store.alarms.list()).toEqual([]);
});

it("changes no file at the limit of replacements, until the record is deleted", async () => {
  const record = `${victim.hostDir}/${REPLACEMENTS_FILE}`;
  mkdirSync(dirname(record), { recursive: true });
  writeFileSync(record, `${new Date(harness.clock.now()).toISOString()}\n`.repeat(3));
  await expectReplaced(
    () => truncateSync(fileIn("wal"), 100),
    async () => {
      const started = harness.start(victim);
      await expect.poll(stateOf).toBe("LimitReached");
      expect(readFileSync(fileIn("wal"))).toHaveLength(100);
      rmSync(record);
      await started;
    },
  );
});

it("replaces no member for the certificate of another server", async () => {
  const pair = await issue({ ca: harness.ca, cn: "b", sans: [configs[1]!.address], client: true });
  const value = { name: "c", peerUrl: `https://${victim.initialCluster.get("c")}`, dryRun: false };
  const request = requestWithoutId(
    victim.initialCluster.get("a")!,
    harness.files(pair),
    { $case: "replaceMember", value },
    9000,
  );
  await expect(request).rejects.toThrow("permission denied");
});

it("does not bring back a removed member that has lost its files", async () => {
  const ID = replica("c").status().id;
  await harness.stop("c");
  const { cluster } = harness.clients(configs[0]!);
  await expect.poll(() => call((done) => cluster.memberRemove({ ID }, done))).toBeDefined();
  rmSync(dir, { recursive: true });
  await expect(harness.start(victim)).rejects.toMatchObject({ code: "Gone" });
  expect(existsSync(`${dir}/wal`)).toBe(false);
});
