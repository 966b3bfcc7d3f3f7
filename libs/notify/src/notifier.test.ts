/** Goal: one message for one cause, and one when it is over. Method: reports change while a manual clock runs. */
import type { Alert, HealthReport, HealthState, NotificationChannel } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { beforeEach, expect, it } from "vitest";
import type { Letter } from "./letter.ts";
import { Notifier } from "./notifier.ts";

const START = "2026-11-22T10:00:00Z";
const alert = (id: string, summary: string, rest: Partial<Alert> = {}): Alert => {
  return { id, type: "Any", severity: "Critical", since: START, summary, ...rest };
};
const NODE = alert("node/node1", "node1 is lost", { fix: "tri why node/node1" });
const BLOG = alert("application/blog", "blog is down", { reason: "its database was on node1", cause: NODE.id });
const CRASH = alert("application/blog", "blog is down", { reason: "web crashes" });

const cluster = (...alerts: Alert[]): HealthReport => ({ metadata: { name: "kube-system" }, alerts });
const blog = (state: HealthState, ...alerts: Alert[]): HealthReport => {
  return { metadata: { name: "blog" }, applications: [{ name: "blog", state, since: START }], alerts };
};

let clock: ManualClock;
let notifier: Notifier;
let channel: NotificationChannel;
let url: string;
let attempts: Letter[];
let failure: string | undefined;

function newLeader(): void {
  const deliver = async (_: unknown, letter: Letter) => {
    attempts.push(letter);
    return failure;
  };
  const stored = JSON.parse(JSON.stringify(notifier?.status ?? {}));
  notifier = new Notifier({ cluster: "prod", clock, log: silentLogger, deliver }, stored);
}

beforeEach(() => {
  clock = new ManualClock(Date.parse(START));
  attempts = [];
  failure = undefined;
  url = "https://example.com/";
  channel = { metadata: { name: "ops", namespace: "kube-system" }, spec: { secretName: "url" } };
  newLeader();
  notifier.status = {};
});

/** Runs for a time with these reports, with steps only when the notifier requests them. Returns the new titles. */
async function run(seconds: number, ...reports: HealthReport[]): Promise<string[]> {
  const before = attempts.length;
  const end = clock.now() + seconds * 1000;
  const secret = { metadata: { name: "url" }, data: { url: btoa(url) } };
  for (let wakeAt = clock.now(); wakeAt <= end;) {
    clock.advance(wakeAt - clock.now());
    wakeAt = await notifier.step({ channel, secret, reports }, { signal: new AbortController().signal });
  }
  clock.advance(end - clock.now());
  return attempts.slice(before).map(({ title }) => title);
}

it("sends a cause with its effects and its fix, and the end once all are over", async () => {
  expect(await run(5, cluster(NODE))).toEqual([]);
  expect(await run(5, cluster(NODE), blog("Down", BLOG))).toEqual(["node1 is lost; blog is down"]);
  expect(attempts[0]!.text).toBe(
    "node1 is lost since 10:00.\n  Fix: tri why node/node1\nblog is down since 10:00: its database was on node1.\n\n" +
      "Cluster prod. Times are in UTC.",
  );
  expect(await run(3600, cluster(NODE, alert("server/node1", "", { cause: NODE.id })), blog("Down", BLOG))).toEqual([]);
  expect(await run(60, blog("Down", CRASH))).toEqual([]);
  expect(await run(3600, blog("Healthy"))).toEqual(['Resolved: the alert "node1 is lost" has ended']);
  expect(notifier.sent).toEqual([]);
});

it.each([BLOG, CRASH])("reports an effect that outlasts its cause", async (effect) => {
  await run(60, cluster(NODE), blog("Down", BLOG));
  expect(await run(600, blog("Down", effect))).toEqual([
    'Resolved: the alert "node1 is lost" has ended',
    "blog is down",
  ]);
  expect(await run(600, blog("Healthy"))).toEqual(['Resolved: the alert "blog is down" has ended']);
});

it("sends each failed release, and resolves only the last", async () => {
  expect(await run(600, blog("Healthy", alert("release/blog/1", "first")))).toEqual(["first"]);
  expect(await run(600, blog("Healthy", alert("release/blog/2", "second")))).toEqual(["second"]);
  expect(await run(600, blog("Healthy"))).toEqual(['Resolved: the alert "second" has ended']);
});

it("reports a cause that returns while one of its earlier effects lasts", async () => {
  await run(60, blog("Down", BLOG));
  expect(await run(60, cluster(NODE), blog("Down", BLOG))).toEqual(["node1 is lost; blog is down"]);
  expect(await run(60, blog("Healthy"))).toHaveLength(2);
});

it("sends a project one message for the effects of a cause that it cannot see", async () => {
  await run(60, blog("Down", BLOG));
  expect(await run(60, blog("Down", BLOG, { ...BLOG, id: "application/admin" }))).toEqual([]);
});

it("does not repeat a problem whose cause changes", async () => {
  expect(await run(60, blog("Down", BLOG))).toEqual(["blog is down"]);
  expect(await run(600, blog("Down", CRASH))).toEqual([]);
});

it("sends nothing for a moment's problem, and once for a flapping one", async () => {
  await run(9, cluster(NODE));
  expect(await run(60)).toEqual([]);
  for (let i = 0; i < 10; i++) {
    await run(20, cluster(NODE));
    await run(20);
  }
  expect(attempts).toHaveLength(1);
});

it("neither repeats nor resolves under a new leader whose reports are missing at first", async () => {
  await run(60, cluster(NODE), blog("Down", BLOG));
  newLeader();
  expect([...(await run(25)), ...(await run(600, cluster(NODE), blog("Down", BLOG)))]).toEqual([]);
  newLeader();
  expect(await run(60, blog("Healthy"))).toEqual(['Resolved: the alert "node1 is lost" has ended']);
});

it.each([[[]], [[blog("Stopped")]]])("does not call a deleted or stopped project resolved", async (reports) => {
  await run(60, blog("Down", CRASH, alert("backup/data", "the backup has failed")));
  expect(await run(600, ...reports)).toEqual([]);
  expect(notifier.sent).toEqual([]);
});

it("resolves an application only once it is up", async () => {
  await run(60, blog("Down", CRASH));
  expect(await run(600, blog("Unknown"))).toEqual([]);
  expect(await run(60, blog("Healthy"))).toEqual(['Resolved: the alert "blog is down" has ended']);
});

it("repeats a warning that has become critical, once", async () => {
  await run(60, cluster({ ...NODE, severity: "Warning" }));
  expect(await run(60, cluster(NODE))).toEqual([]);
  expect(await run(3600, cluster(NODE))).toHaveLength(1);
});

it("sends what still lasts at the end of a muting", async () => {
  channel.spec.mutedUntil = "2026-11-22T11:00:00Z";
  expect([...(await run(600, blog("Down", CRASH))), ...(await run(2999, cluster(NODE)))]).toEqual([]);
  expect(await run(1, cluster(NODE))).toEqual(["node1 is lost"]);
});

it("retries with backoff under one id, and shows the failure meanwhile", async () => {
  failure = "refused";
  expect(await run(3600, cluster(NODE))).toHaveLength(17);
  expect([notifier.status.error, notifier.sent]).toEqual(["refused", []]);
  failure = undefined;
  expect(await run(3600, cluster(NODE))).toHaveLength(1);
  expect(notifier.status.error).toBeUndefined();
  expect(new Set(attempts.map(({ id }) => id)).size).toBe(1);
  failure = "refused";
  await run(2 * 86_400);
  expect(await run(3600)).toEqual([]);
});

it("limits the rate, and loses no cause by it", async () => {
  const alerts: Alert[] = [];
  while (alerts.push(alert(`node/${alerts.length}`, "a node is lost")) < 100) await run(2, cluster(...alerts));
  await run(60, cluster(...alerts));
  expect(attempts.length).toBeLessThan(25);
  expect(attempts.flatMap((one) => one.alerts)).toHaveLength(100);
});

it("leaves room for others beside a project with many problems", async () => {
  const many = Array.from({ length: 600 }, (_, i) => alert(`job/${i}`, "node1 is lost"));
  expect(await run(60, blog("Healthy", ...many))).toEqual(["in blog, node1 is lost, and 19 more"]);
  expect(await run(60, blog("Healthy", ...many), cluster(NODE))).toEqual(["node1 is lost"]);
});

it("groups alerts that cause each other", async () => {
  expect(await run(60, cluster(alert("a", "a", { cause: "b" }), alert("b", "b", { cause: "a" })))).toEqual(["a; b"]);
});

it("requests a heartbeat each minute, without a change of the status", async () => {
  url = "heartbeat+https://example.com/ping";
  await run(0);
  const { status } = notifier;
  expect(status.type).toBe("heartbeat");
  expect(await run(600, cluster(NODE))).toHaveLength(10);
  expect(notifier.status).toEqual(status);
});
