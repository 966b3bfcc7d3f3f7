/** Goal: one survivor reports why no controller runs, once. Method: a manual clock and a fake watch cache. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { ManualClock } from "@trireme/base";
import type { ServerStatus } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { afterEach, beforeEach, expect, it, onTestFinished } from "vitest";
import { type OutageParts, OutageReporter } from "./outage.ts";

const OBJECTS: Record<string, object> = {
  notificationchannels: { metadata: { name: "ops", namespace: "kube-system", uid: "1" }, spec: { secretName: "url" } },
  secrets: { metadata: { name: "url" }, data: { url: btoa("https://example.com/") } },
};

const RAFT: Record<string, object> = { u: {}, L: { role: "leader" }, f: { alarms: [{ type: "NOSPACE" }] } };

let dir: string;
let clock: ManualClock;
let texts: string[];
let revision: number;
let probes: number;
let isStarved: boolean;
/** One letter per server: up, the leader, full, with a silent store, down, or a learner that is down. */
let states: string;

function start(server: string): OutageReporter {
  const statusOf = (state: string, i: number) =>
    ({
      name: `s${i + 1}`,
      isLearner: state === "l",
      ...(state === "s" && { version: "1" }),
      ...(RAFT[state] && { version: "1", raft: RAFT[state] }),
    }) as ServerStatus;
  const apiserver = {
    cached: ({ resource }: { resource: string }) => [{ revision, object: OBJECTS[resource] }],
    clusterStatus: async () => {
      probes++;
      return { server, servers: states.split("").map(statusOf) };
    },
  } as OutageParts["apiserver"];
  const deliver: OutageParts["deliver"] = async (_, { text }) => void texts.push(text);
  const parts = { apiserver, deliver, clock, file: join(dir, server), cluster: "prod", log: silentLogger };
  const reporter = new OutageReporter({ ...parts, isCpuStarved: () => isStarved });
  reporter.start();
  return reporter;
}

async function run(seconds: number, servers: string, { writes = false } = {}): Promise<void> {
  states = servers;
  for (let i = 0; i < seconds; i++) {
    if (writes) revision++;
    clock.advance(1000);
    await setImmediate();
  }
}

beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "majority-"));
  clock = new ManualClock(1_000_000);
  texts = [];
  revision = 1;
  probes = 0;
  isStarved = false;
});
afterEach(() => rmSync(dir, { recursive: true }));

it("reports from one survivor within a minute, and the end even after a restart", async () => {
  const [reporter] = ["s4", "s5"].map(start);
  await run(45, "ddduu");
  expect(texts).toEqual([expect.stringMatching(/majority of the servers is lost.*`tri server recover` on s4/s)]);
  await run(600, "ddduu");
  reporter!.stop();
  start("s4");
  await run(600, "ddduu", { writes: true });
  expect(texts.slice(1)).toEqual([expect.stringMatching(/^Resolved after \d+m: the alert "the majority/)]);
});

it("reports the loss of half of the servers", async () => {
  start("s1");
  await run(45, "ud");
  expect(texts).toHaveLength(1);
});

it("announces no end while the majority is lost again, even if another server reports that", async () => {
  start("s4");
  await run(45, "ddduu");
  await run(5, "uuuuu", { writes: true });
  await run(600, "ddudd");
  expect(texts).toHaveLength(1);
  await run(60, "uuuuu", { writes: true });
  expect(texts.slice(1)).toEqual([expect.stringMatching(/^Resolved/)]);
});

it("probes nothing while writes succeed, however slow the other servers respond", async () => {
  start("s1");
  await run(600, "udd", { writes: true });
  expect([texts, probes]).toEqual([[], 0]);
});

it.each([
  ["fff", /the store has reached its quota/],
  ["uLd", /no server runs the controllers/],
  ["Lll", /no server runs the controllers/],
])("reports once why the Lease is not renewed among the servers %s", async (servers, cause) => {
  for (const server of ["s1", "s2"]) start(server);
  await run(600, servers);
  expect(texts).toEqual([expect.stringMatching(cause)]);
});

it.each([
  ["s", /the CPU of s1 is overloaded/],
  ["udd", /the majority of the servers is lost/],
  ["f", /the store has reached its quota/],
])("names a starved CPU only if the servers %s have no other fault", async (servers, cause) => {
  isStarved = true;
  start("s1");
  await run(60, servers);
  expect(texts).toEqual([expect.stringMatching(cause)]);
});

it("sends nothing for a short outage", async () => {
  start("s1");
  for (let i = 0; i < 5; i++) {
    await run(30, "udd");
    await run(5, "uuu", { writes: true });
  }
  expect(texts).toEqual([]);
});

it("probes nothing between the rare renewals of the only server, and reports their end", async () => {
  OBJECTS["endpointslices"] = { endpoints: [{}] };
  onTestFinished(() => void delete OBJECTS["endpointslices"]);
  start("s1");
  for (let i = 0; i < 5; i++) {
    await run(1, "L", { writes: true });
    await run(19, "L");
  }
  expect(probes).toBe(0);
  await run(40, "f");
  expect(texts).toHaveLength(1);
});
