/**
 * Goal: a rollback passes a migration. Method: knex and Alembic, which both refuse a schema that is newer than their
 * files, migrate PostgreSQL while visitors place orders.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ownCluster } from "../cluster.ts";
import { fetchText, openLoop } from "../http.ts";
import { buildPostgresImages } from "../postgres/build.ts";
import { eventually, must } from "../process.ts";
import { type Application, type Version, alembic, knex } from "./migrators/applications.ts";

const TIMEOUT_MS = 600_000;
const HOME = mkdtempSync(join(tmpdir(), "trireme-migrators-"));
const tri = ownCluster("migr", { env: { KNEX_MODULES: join(HOME, "node_modules") }, cwd: "/" });

const FIRST = { name: "first", column: "item", migrations: ["create table orders (item text)"] };
const COMPATIBLE = { ...FIRST, name: "wider", migrations: [...FIRST.migrations, "alter table orders add colour text"] };
const INCOMPATIBLE = {
  name: "renamed",
  column: "product",
  migrations: [...COMPATIBLE.migrations, "alter table orders rename item to product"],
};

function composeFile(name: string, port: number, { files, migrate, serve }: Application): object {
  const keyOf = (path: string): string => path.replaceAll(/\W/g, "-");
  const app = {
    image: `trireme.local/${name}:1`,
    working_dir: "/app",
    stop_grace_period: "1s",
    configs: Object.keys(files).map((path) => ({ source: keyOf(path), target: `/app/${path}` })),
  };
  const services = {
    db: {
      image: "postgres:15",
      restart: "always",
      environment: { POSTGRES_PASSWORD: "shop" },
      volumes: ["data:/var/lib/postgresql/data"],
      healthcheck: { test: "pg_isready -h 127.0.0.1", interval: "2s" },
    },
    migrate: { ...app, command: migrate, depends_on: { db: { condition: "service_healthy" } } },
    web: {
      ...app,
      command: serve,
      restart: "always",
      ports: [`${port}:8000`],
      depends_on: { migrate: { condition: "service_completed_successfully" } },
      "x-trireme": { site_check: "/count" },
    },
  };
  const configs = Object.fromEntries(Object.entries(files).map(([path, content]) => [keyOf(path), { content }]));
  return { services, configs, volumes: { data: {} } };
}

beforeAll(async () => {
  await must("npm", ["install", "--prefix", HOME, "--ignore-scripts", "--no-bin-links", "knex@3.1.0", "pg@8.23.1"]);
  await tri("up --servers 1 --nodes 2");
  await tri(`image push ${join(import.meta.dirname, "migrators")}`);
  await tri(`image push ${await buildPostgresImages()}`);
  await tri("backup enable");
}, TIMEOUT_MS);

afterAll(async () => {
  await tri("down --purge");
  rmSync(HOME, { recursive: true });
});

it.concurrent.each([
  ["knex", knex, 26_101],
  ["alembic", alembic, 26_102],
])("rolls back across the migrations of %s", { timeout: TIMEOUT_MS }, async (name, build, port) => {
  const folder = mkdirSync(join(HOME, name), { recursive: true })!;
  const type = (command: string): Promise<string> => tri(command, "", folder);
  const page = (path: string): Promise<string> => fetchText(`http://127.0.0.1:${port}${path}`, 60_000);
  const deploy = (version: Version): Promise<string> => {
    writeFileSync(join(folder, "compose.yaml"), JSON.stringify(composeFile(name, port, build(version))));
    return type("apply");
  };
  /** Runs a command while orders arrive. Each must succeed, and have its row. */
  const unnoticed = async (command: () => Promise<string>): Promise<string> => {
    let rows = Number(await page("/count"));
    const load = openLoop(5, () => page("/order").then(() => rows++));
    const output = await command().finally(() => load.stop());
    expect([load.soFar.errors, Number(await page("/count"))]).toEqual([[], rows]);
    return output;
  };

  await deploy(FIRST);
  await eventually("the site serves", () => page("/order"));
  await unnoticed(() => deploy(COMPATIBLE));
  await unnoticed(() => type("rollback --yes"));
  const { message, revisions } = JSON.parse(await type(`get project ${name} -o json`)).status;
  expect(message).toBe("revision 1 is running; tasks left out: migrate");
  expect(revisions.map((one: object) => "backup" in one)).toEqual([false, true, false]);
  // The file follows, as after `git revert`.
  await unnoticed(() => deploy(FIRST));
  expect(await page("/order")).toBe(FIRST.name);

  const saved = await page("/count");
  await deploy(INCOMPATIBLE);
  // Alembic prints nothing without a logger.
  if (name === "knex") expect(await type("logs migrate --since 1h")).toMatch(/Batch 1[^]*Batch 2[^]*Batch 3/);
  const refusal = await unnoticed(() => type("rollback --yes").catch(String));
  expect(refusal).toMatch(/HTTP 500[^]*the rollback to revision 1 has failed/);
  expect(await page("/order")).toBe(INCOMPATIBLE.name);
  await type(`${/`tri (rollback --data .*)`/.exec(refusal)![1]} --yes`);
  expect(await eventually("the site serves", () => page("/count"))).toBe(saved);
  expect(await page("/order")).toBe(FIRST.name);
  // The restore has undone the migration, so it runs again.
  expect(await type("rollback --to-revision 3")).toContain("migrate:");
  expect(JSON.parse(await type(`get project ${name} -o json`)).status.revisions.at(-1)).toHaveProperty("backup");
  expect(await page("/order")).toBe(INCOMPATIBLE.name);
});
