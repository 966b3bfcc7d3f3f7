/**
 * Goal: updates, drains and faults of nodes treat the members of a database as one, and the cluster reports it so.
 * Method: a dedicated cluster with three nodes. The clients run in the pods of standbys, and use the service's name.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type HealthReport, type Pod, isPodReady } from "@trireme/api";
import { sleep } from "@trireme/base";
import { isPrimary } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { CLUSTER, ROOT } from "../cluster.ts";
import { buildPostgresImages } from "../postgres/build.ts";
import { must, within } from "../process.ts";

const NAME = `${CLUSTER.slice(0, 11)}-memb`;
const TIMEOUT = { timeout: 600_000 };
const WAIT_MS = 180_000;
const work = mkdtempSync(join(tmpdir(), `trireme-${NAME}-`));

const sh = (script: string): Promise<string> =>
  must("bash", ["-ec", `exec 2>&1; ${script}`], {
    env: { TRIREME_CLUSTER: NAME, PATH: `${ROOT}:${process.env["PATH"]}` },
    timeoutMs: TIMEOUT.timeout,
    cwd: work,
  });
const list = async <T>(kind: string): Promise<T[]> =>
  (JSON.parse(await sh(`tri get ${kind} -n shop -o json`)) as { items: T[] }).items;
// In a member, the name without its project is that member.
const query = ({ metadata }: Pod, sql: string): Promise<string> =>
  sh(`tri exec ${metadata.name} -- psql 'host=db.shop user=app password=secret connect_timeout=5' -Atc '${sql}'`);
const primariesSoFar = async (): Promise<number> => (await sh("tri events")).split("NewPrimary").length - 1;

/** Waits until all members are ready. Returns them, the primary first. */
const members = (): Promise<[Pod, Pod, Pod]> =>
  within(WAIT_MS, "a primary and two standbys", async () => {
    const ready = (await list<Pod>("pods")).filter((pod) => isPodReady(pod) && !pod.metadata.deletionTimestamp);
    const sorted = ready.toSorted((a, b) => Number(isPrimary(b)) - Number(isPrimary(a)));
    expect(sorted.map(isPrimary)).toEqual([true, false, false]);
    return sorted as [Pod, Pod, Pod];
  });

const becomes = (health: RegExp): Promise<void> =>
  within(WAIT_MS, `the health ${health}`, async () => {
    const { state, reason } = (await list<HealthReport>("healthreports"))[0]!.applications![0]!;
    expect(`${state}: ${reason}`).toMatch(health);
  });

beforeAll(async () => {
  const db = {
    image: "postgres:15",
    command: "postgres -c shared_buffers=16MB",
    environment: { POSTGRES_USER: "app", POSTGRES_PASSWORD: "secret" },
    volumes: ["data:/var/lib/postgresql/data"],
    "x-trireme": { standbys: 2 },
  };
  await sh(`tri up --servers 1 --nodes 3; tri image load ${await buildPostgresImages()}`);
  const file = { name: "shop", services: { db }, volumes: { data: {} }, networks: { default: { internal: true } } };
  writeFileSync(join(work, "compose.yaml"), JSON.stringify(file));
  await sh("tri user add alice --project shop >/dev/null; tri up");
}, TIMEOUT.timeout);

afterAll(async () => {
  await sh("tri down --purge");
  rmSync(work, { recursive: true });
}, TIMEOUT.timeout);

it("reports one database, in a tenant's project without access to other networks", TIMEOUT, async () => {
  const [, standby] = await members();
  await query(standby, "create table rows (id serial)");
  await becomes(/^Healthy/);
  expect(await sh("tri why db")).toContain("has a primary and 2 streaming standbys");
  expect(await sh("tri status --verbose")).toMatch(/shop +a pause: db on node\d/);
});

it("restarts the primary last, with one switchover", TIMEOUT, async () => {
  const [{ metadata }] = await members();
  const before = await primariesSoFar();
  await sh("tri restart db");
  const byAge = (await members()).map((pod) => `${pod.metadata.creationTimestamp} ${pod.metadata.name}`).toSorted();
  expect(byAge.at(-1)).toContain(metadata.name);
  expect(await primariesSoFar()).toBe(before + 1);
});

it("drains the node of the primary, and no second one", TIMEOUT, async () => {
  const [{ spec }, standby] = await members();
  const output = await sh(`tri node drain ${spec.nodeName}`);
  expect(output).toMatch(/a standby takes over[^]*lacks a standby until[^]*drained/);
  await within(WAIT_MS, "a write", () => query(standby, "insert into rows default values"));
  await becomes(/^Degraded: it lacks a standby$/);
  expect(await sh("tri why db || true")).toContain(`tri node uncordon ${spec.nodeName}`);
  const second = sh(`tri node drain ${standby.spec.nodeName} --no-simulate --timeout 5s`);
  await expect(second).rejects.toThrow("disruption budget db-standbys");
  await sh(`tri node uncordon ${spec.nodeName} ${standby.spec.nodeName}`);
  await becomes(/^Healthy/);
});

async function withoutAgent({ spec }: Pod, during: () => Promise<unknown>): Promise<void> {
  const { nodes } = JSON.parse(await sh("tri status -o json")) as {
    nodes: { name: string; pids: { agent: number; supervisor: number } }[];
  };
  const { agent, supervisor } = nodes.find(({ name }) => name === spec.nodeName)!.pids;
  await sh(`kill -STOP ${supervisor} ${agent}`);
  await becomes(/^Degraded/)
    .then(during)
    .finally(() => sh(`kill -CONT ${supervisor} ${agent}`));
}

it("keeps a primary whose agent has stopped, and its clients", TIMEOUT, async () => {
  const [primary, standby] = await members();
  await withoutAgent(primary, async () => {
    // Longer than the toleration of other pods.
    await sleep(10_000);
    await query(standby, "insert into rows default values");
  });
  expect((await members())[0].metadata.uid).toBe(primary.metadata.uid);
});

it("replaces a primary that has lost the API alone, and still reaches its standbys", TIMEOUT, async () => {
  const [primary, standby] = await members();
  await withoutAgent(primary, async () => {
    // Its server runs on, with a token that is no longer valid.
    await sh(`tri delete pod ${primary.metadata.name} -n shop --force --grace-period 0`);
    await within(WAIT_MS, "a write", () => query(standby, "insert into rows default values"));
  });
  expect((await members())[0].metadata.name).not.toBe(primary.metadata.name);
});

it("ends the connections to a frozen primary, which returns as a standby", TIMEOUT, async () => {
  const [primary, standby] = await members();
  const waiting = query(standby, "select pg_sleep(3600)").catch((error: unknown) => String(error));
  const sleepers = "select count(*) from pg_stat_activity where wait_event = $$PgSleep$$";
  await within(WAIT_MS, "the query", async () => expect(await query(standby, sleepers)).toBe("1\n"));
  await sh(`tri host freeze ${primary.spec.nodeName}`);
  expect(await waiting).toMatch(/server closed the connection|reset by peer/);
  await within(WAIT_MS, "a write", () => query(standby, "insert into rows default values"));
  await becomes(/^Degraded/);
  await sh(`tri host thaw ${primary.spec.nodeName}`);
  expect((await members()).slice(1).map(({ metadata }) => metadata.uid)).toContain(primary.metadata.uid);
  await becomes(/^Healthy/);
});

it("has audited the changes of the primary, and recorded no heartbeat", TIMEOUT, async () => {
  expect(await sh("tri history --system --limit 1000")).not.toContain("serviceaccount:shop:");
  const audit = await sh("tri cluster audit --user system:serviceaccount:shop:db-standbys -o json");
  const patches = audit.split("\n").filter((line) => line.includes('"verb":"patch"'));
  expect(patches.length).toBeGreaterThanOrEqual(await primariesSoFar());
  expect(patches.filter((line) => !/trireme\.dev\/(primary|changed)/.test(line))).toEqual([]);
});

it("starts without the node of a standby, and copies to the node that joins in its place", TIMEOUT, async () => {
  const [, standby, { spec }] = await members();
  const count = await query(standby, "select count(*) from rows");
  await sh(`tri host kill ${spec.nodeName}`);
  await becomes(/^Degraded/);
  expect(await sh("tri down; tri apply")).toContain("a standby is missing");
  expect(await sh(`tri node recover ${spec.nodeName} --yes`)).toContain("lacks a standby until you add a node");
  await within(WAIT_MS, "the advice", async () => expect(await sh("tri why db || true")).toContain("Add a node"));
  // The machine joins again, with the folder of the former member.
  await sh("tri up");
  const added = (await members()).find((pod) => pod.spec.nodeName === spec.nodeName)!;
  expect(await sh(`tri exec ${added.metadata.name} -- psql -U app -Atc 'select count(*) from rows'`)).toBe(count);
});
