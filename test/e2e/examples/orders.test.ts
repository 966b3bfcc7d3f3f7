/**
 * Goal: the code, the secrets and the data of a project move together. Method: a shop with a web service, uploads, a
 * worker, migrations and PostgreSQL takes orders throughout, while commands are typed in its folder. The database and
 * the uploads are on different nodes. The tests depend on each other.
 */
import { spawn } from "node:child_process";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Any, ownCluster } from "../cluster.ts";
import { fetchText, openLoop } from "../http.ts";
import { eventually, within } from "../process.ts";

const MINUTE_MS = 60_000;
const PORT = 25_000 + (process.pid % 1000);
const SITE = `http://127.0.0.1:${PORT}`;
/** The variables of the compose file, and RELEASE for images.ts. */
const env: Record<string, string> = { PORT: `${PORT}` };
const tri = ownCluster("shop", { env, cwd: join(import.meta.dirname, "orders") });

let release = {
  name: "r0",
  column: "file",
  migrations: ["create table orders (file text, shipped bool default false)"],
};

/** Builds and applies the next version of the code. */
async function deploy(change: Partial<typeof release>): Promise<string> {
  release = { ...release, ...change };
  Object.assign(env, { RELEASE: JSON.stringify(release), TAG: release.name });
  await tri("image push .");
  return tri("apply");
}

/** Runs `work` with these variables. */
async function withEnv<T>(variables: Record<string, string>, work: () => Promise<T>): Promise<T> {
  Object.assign(env, variables);
  return work().finally(() => Object.keys(variables).forEach((name) => delete env[name]));
}

/** Runs `work` while orders arrive. Returns the acknowledged orders, and the errors of the others. */
async function withOrders(work: () => Promise<unknown>): Promise<{ orders: string[]; errors: string[] }> {
  const orders: string[] = [];
  // A backup pauses the project for at most 30 s.
  const load = openLoop(5, async () => orders.push(await fetchText(`${SITE}/order`, MINUTE_MS)));
  await work().finally(() => load.stop());
  return { orders, errors: load.soFar.errors };
}

/** Waits until the site serves, expects that each row has its file, and returns the rows. */
async function audit(): Promise<string[]> {
  const { rows, withoutFile } = JSON.parse(
    await within(2 * MINUTE_MS, "the site serves", () => fetchText(`${SITE}/audit`)),
  );
  expect(withoutFile).toEqual([]);
  expect(rows).not.toEqual([]);
  return rows;
}

async function expectUnnoticed(work: () => Promise<unknown>): Promise<void> {
  const { orders, errors } = await withOrders(work);
  expect(errors).toEqual([]);
  expect(await audit()).toEqual(expect.arrayContaining(orders));
  expect(await fetchText(SITE)).toBe(release.name);
}

async function nodeOf(service: string): Promise<string> {
  const { items } = JSON.parse(await tri(`get pods -n orders -l app.kubernetes.io/name=${service} -o json`));
  return items.find(({ metadata }: Any) => metadata.deletionTimestamp === undefined).spec.nodeName;
}

beforeAll(async () => {
  await tri("up --servers 1 --nodes 3", "", "/");
  await tri("secret set KEY -p orders", "right");
  await deploy({});
  const taken = await nodeOf("db");
  if ((await nodeOf("web")) === taken) await tri(`volume move web --to ${taken === "node1" ? "node2" : "node1"}`);
  await tri("backup enable");
  await eventually("the site serves", () => fetchText(`${SITE}/order`));
}, 10 * MINUTE_MS);

afterAll(() => tri("down --purge", "", "/"));

describe("releases", { timeout: 20 * MINUTE_MS }, () => {
  it("fail no request in ten good ones, some with a migration", () =>
    expectUnnoticed(async () => {
      for (let i = 1; i <= 10; i++) {
        const migration = i % 3 === 1 ? [`alter table orders add column extra${i} text`] : [];
        await deploy({ name: `r${i}`, migrations: [...release.migrations, ...migration] });
      }
    }));

  it.each(["500", "400"])("reject a version that passes its healthcheck and responds with %s", (STATUS) =>
    expectUnnoticed(() => expect(withEnv({ STATUS }, () => tri("apply"))).rejects.toThrow("rolled back")),
  );

  it("return a bad secret with the rollback, so that a restart is safe", () =>
    expectUnnoticed(async () => {
      await tri("secret set KEY", "wrong");
      await expect(tri("apply")).rejects.toThrow("rolled back");
      await tri("restart web");
      await tri("secret set KEY", "right");
    }));

  it("keep new code that serves on migrated data, until code and data return together", async () => {
    const before = release;
    const rows = await audit();
    const migrations = [...release.migrations, "alter table orders rename column file to upload"];
    const failing = withEnv({ WORKER: "typo" }, () => deploy({ name: "renamed", column: "upload", migrations }));
    await withOrders(() => expect(failing).rejects.toThrow(/migrate[^]*tri rollback --data/));
    await expectUnnoticed(() => fetchText(SITE));

    await withOrders(() => tri("rollback --data --yes"));
    release = before;
    expect(await audit()).toEqual(expect.arrayContaining(rows));
    expect(await fetchText(SITE)).toBe(before.name);
  });
});

describe("backups", { timeout: 40 * MINUTE_MS }, () => {
  it("have the file of each row in 20 restores beside busy loops", async () => {
    expect(await nodeOf("web")).not.toBe(await nodeOf("db"));
    const loops = [1, 2].map(() => spawn("timeout", ["2400", "sh", "-c", "while :; do :; done"]));
    try {
      for (let i = 0; i < 20; i++) {
        const rows = await audit();
        expect((await withOrders(() => tri("backup now"))).errors).toEqual([]);
        await withOrders(() => tri("backup restore --yes"));
        expect(await audit()).toEqual(expect.arrayContaining(rows));
      }
    } finally {
      for (const loop of loops) loop.kill();
    }
  });

  it("pass their verification", async () => {
    await tri("backup verify orders");
  });

  it("have the file of each row after the loss of the node with the uploads", async () => {
    const lost = await nodeOf("web");
    const rows = await audit();
    const { orders } = await withOrders(async () => {
      await tri("backup now");
      for (let i = 0; i < 5; i++) await fetchText(`${SITE}/order`);
    });
    expect(orders).not.toEqual([]);
    await tri(`host kill ${lost}`);
    await within(2 * MINUTE_MS, "the folder's project is down", async () => {
      expect(await tri("why")).toMatch(new RegExp(`orders is down[^]*tri node recover ${lost}`));
    });
    await tri(`node recover ${lost} --restore-surviving --yes`);
    expect(await audit()).toEqual(expect.arrayContaining(rows));
  });
});
