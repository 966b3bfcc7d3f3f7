/** Goal: records outlive pods and agents, within fair bounds. Method: log files on disk, as containerd writes them. */
import { appendFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Pod } from "@trireme/api";
import { type Clock, systemClock } from "@trireme/base";
import { clusterSettings } from "@trireme/contracts";
import type { NodeQuery } from "@trireme/history";
import { silentLogger } from "@trireme/telemetry";
import { afterEach, beforeEach, expect, it } from "vitest";
import type { ContainerFact } from "../../model/facts.ts";
import { queryLogs, queryPostMortems } from "./archive-queries.ts";
import { PodArchive } from "./pod-archive.ts";

const START = Math.floor(Date.now() / 1000) * 1000 - 60_000;
let root: string;
const logDirectory = (...parts: string[]): string => join(root, "pods", parts.join("_"));

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "trireme-records-"));
});
afterEach(() => rmSync(root, { recursive: true }));

function open(settings: Record<string, string> = {}, laterMs = 0): PodArchive {
  const clock = { now: () => systemClock.now() + laterMs } as Clock;
  const log = { ...silentLogger, warn: (text: string, keys?: object) => expect.soft([text, keys]).toBeUndefined() };
  const current = clusterSettings(settings);
  return new PodArchive({
    dir: join(root, "records"),
    node: "n1",
    host: { logDirectory },
    settings: { current },
    cutoff: (ms) => clock.now() - ms,
    clock,
    log,
  });
}

function podOf(name: string, namespace = "shop"): Pod {
  const creationTimestamp = new Date(START).toISOString();
  const container = {
    name: "main",
    resources: { limits: { memory: "1Mi" } },
    envFrom: [{ secretRef: { name: "db" } }],
  };
  return {
    metadata: { namespace, name, uid: `${namespace}-${name}`, labels: { app: "web" }, creationTimestamp },
    spec: { containers: [container] },
  };
}

const entry = (ms: number, text: string, tag = "F"): string =>
  `${new Date(START + ms).toISOString()} stdout ${tag} ${text}\n`;

function write({ metadata: { name, namespace, uid } }: Pod, file: string, ...entries: string[]): void {
  const dir = join(logDirectory(namespace!, name, uid!), "main");
  mkdirSync(dir, { recursive: true });
  appendFileSync(join(dir, file), entries.join(""));
}

async function end(archive: PodArchive, pod: Pod): Promise<void> {
  archive.observe(pod);
  await archive.keepLogs(pod.metadata.uid!);
  archive.release(pod.metadata.uid!);
}

const search = (archive: PodArchive, query: Partial<NodeQuery> = {}) =>
  queryLogs(archive, { limit: 1000, ...query }, () => false);
const texts = async (archive: PodArchive, query?: Partial<NodeQuery>): Promise<string[]> =>
  (await search(archive, query)).lines.map(({ text }) => text);
const names = async (archive: PodArchive): Promise<string[]> => (await archive.pods()).map(({ uid }) => uid).toSorted();

it("searches present pods, their earlier restarts and past pods, also after a restart", async () => {
  const past = podOf("past");
  const present = podOf("present");
  write(past, "0.log.20260101-000000", entry(1, "a"));
  write(past, "0.log", entry(3, "c ERROR"));
  write(present, "9.log", entry(2, "b"));
  write(present, "10.log", entry(4, "d error"), entry(5, "incomplete").trimEnd());
  const first = open();
  await end(first, past);
  first.observe(present);
  await first.keepLog("shop-present", "main", "9.log");
  const archive = open();
  archive.observe(present);
  expect(await texts(archive, { labelSelector: ["app=db", "app=web"] })).toEqual(["a", "b", "c ERROR", "d error"]);
  expect(await texts(archive, { include: "Error" })).toEqual(["c ERROR", "d error"]);
  expect(await texts(archive, { since: START + 2, until: START + 3 })).toEqual(["b", "c ERROR"]);
  expect(await search(archive, { limit: 2 })).toMatchObject({
    lines: [{ pod: "past" }, { pod: "present" }],
    pods: [
      { name: "present", removedAt: undefined },
      { name: "past", removedAt: expect.any(Number) },
    ],
    truncated: true,
  });
  for (const query of [
    { namespace: "other" },
    { createdSince: START + 1000 },
    { container: "x" },
    { application: "x" },
  ]) {
    expect(await texts(archive, query)).toEqual([]);
  }
});

it("joins long lines, converts local times, and reads only the end of a log for a recent period", async () => {
  const archive = open();
  const pod = podOf("a");
  const part = "x".repeat(16_000);
  write(pod, "0.log", "2020-01-01T02:00:00.5+02:00 stderr F local\n");
  for (let ms = 0; ms < 20; ms++) write(pod, "0.log", entry(ms, `needle${part}`, "P"), entry(ms, `${part}end`));
  write(pod, "0.log", ...Array.from({ length: 5000 }, (_, n) => entry(100 + n, `line ${n}`)));
  archive.observe(pod);
  const { lines } = await search(archive, { limit: 10_000 });
  expect([lines.length, lines[0]]).toMatchObject([5021, { time: "2020-01-01T00:00:00.500000000Z", stream: "stderr" }]);
  expect((await texts(archive, { include: "needle" })).map(({ length }) => length)).toEqual(Array(20).fill(32_009));
  let checks = 0;
  const recent = await queryLogs(archive, { limit: 1000, since: START + 5098 }, () => ++checks < 0);
  expect(recent.lines.map(({ text }) => text)).toEqual(["line 4998", "line 4999"]);
  expect(checks).toBeLessThanOrEqual(3);
  expect((await queryLogs(archive, { limit: 1 }, () => true)).problems).toHaveLength(1);
});

it("removes the logs of the namespace that uses the most, those that the disk needs, and expired ones", async () => {
  const archive = open({ "logs.keep-mib": "1" });
  for (const pod of [podOf("a", "quiet"), ...["a", "b", "c", "d"].map((name) => podOf(name, "noisy"))]) {
    write(pod, "0.log", entry(0, "x".repeat(300_000)));
    await end(archive, pod);
  }
  expect((await names(archive)).map((uid) => uid.slice(0, 5))).toEqual(["noisy", "noisy", "quiet"]);
  await archive.freeLogs(1);
  expect((await names(archive)).map((uid) => uid.slice(0, 5))).toEqual(["noisy", "quiet"]);
  await open({}, 8 * 86_400_000).trim();
  expect(readdirSync(join(root, "records"))).toEqual([]);
});

it("keeps the last ten post-mortems of a pod, even when the disk is needed", async () => {
  const archive = open();
  const pod = podOf("a");
  archive.observe(pod);
  for (let attempt = 0; attempt < 12; attempt++) {
    write(pod, `${attempt}.log`, entry(attempt, "starting"), entry(attempt, `attempt ${attempt}`));
    const times = { startedAt: attempt === 0 ? START - 600_000 : START, finishedAt: START + attempt };
    const container = { name: "main", image: "web:1", attempt, exitCode: 137, ...times } as ContainerFact;
    await archive.addPostMortem(pod, { container, reason: "OOMKilled", message: "" }, []);
  }
  await end(archive, pod);
  await archive.freeLogs(Infinity);
  const { items } = await queryPostMortems(open(), { limit: 200 });
  expect(items).toHaveLength(10);
  expect(items.find(({ restartCount }) => restartCount === 11)).toMatchObject({
    signal: "SIGKILL",
    outOfMemory: { limitBytes: 1024 * 1024 },
    lastLines: ["starting", "attempt 11"],
    lastStableStart: START - 600_000,
    references: [{ kind: "Secret", name: "db" }],
  });
});

it("finds an appended log by its labels after a restart, and keeps its newest 16 files", async () => {
  const pod = podOf("web.ingress");
  const append = (archive: PodArchive, text: string) => archive.appendLogs("requests", new Map([[pod, text]]));
  const filler = entry(0, "x".repeat(1024)).repeat(1024);
  const first = open();
  for (let n = 0; n < 16; n++) await append(first, filler + entry(n, `line ${n}`));
  const second = open();
  for (const n of [16, 17]) await append(second, entry(n, `line ${n}`));
  const query = { namespace: "shop", labelSelector: ["app=web"], include: "line", since: START, limit: 100 };
  const { lines } = await queryLogs(second, query, () => false);
  expect(lines.map(({ text }) => text)).toEqual(Array.from({ length: 17 }, (_, n) => `line ${n + 1}`));
  expect(lines[0]).toMatchObject({ pod: "web.ingress", container: "requests" });
});

it("removes the logs of requests before older logs of pods", async () => {
  const archive = open({ "logs.keep-mib": "1" }, 1000);
  write(podOf("web"), "0.log", entry(0, "crash"));
  await end(archive, podOf("web"));
  await archive.appendLogs("requests", new Map([[podOf("web.ingress"), entry(1, "x".repeat(1024)).repeat(1024)]]));
  expect(await texts(archive)).toEqual(["crash"]);
});
