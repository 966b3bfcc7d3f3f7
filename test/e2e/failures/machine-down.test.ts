/**
 * Goal: while a machine is down, each everyday command works, or is refused before anything stops. Method: a dedicated
 * cluster of three machines loses one, with a member of a database, a stateless pod and a plain volume on it.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Pod, isPodReady } from "@trireme/api";
import { isOnLostNode, isPrimary } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { CLUSTER, ROOT, kubectlPath } from "../cluster.ts";
import { buildPostgresImages } from "../postgres/build.ts";
import { run, within } from "../process.ts";

const NAME = `${CLUSTER.slice(0, 11)}-down`;
const TIMEOUT = { timeout: 900_000 };
/** Shorter than the timeouts of the commands, so a command that waits for the machine fails. */
const COMMAND_MS = 170_000;
const work = mkdtempSync(join(tmpdir(), `trireme-${NAME}-`));

function type(folder: string, script: string, timeoutMs = COMMAND_MS) {
  const env = { TRIREME_CLUSTER: NAME, PATH: `${ROOT}:${process.env["PATH"]}` };
  return run("bash", ["-ec", `exec 2>&1; ${script}`], { env, timeoutMs, cwd: join(work, folder) });
}

async function works(folder: string, script: string, timeoutMs?: number): Promise<string> {
  const { code, stdout } = await type(folder, script, timeoutMs);
  expect(code, `${script}\n${stdout}`).toBe(0);
  return stdout;
}

const pods = async (): Promise<Pod[]> =>
  JSON.parse(await works("", "tri get pods -A -l app.kubernetes.io/part-of -o json")).items;
const serving = async (): Promise<string[]> => (await pods()).filter(isPodReady).map(({ metadata }) => metadata.uid!);

/** Expects that each command fails with the name of the machine, and that none stops a pod. */
async function areRefused(folder: string, ...scripts: string[]): Promise<void> {
  const before = await serving();
  for (const script of scripts) {
    const { code, stdout } = await type(folder, script);
    expect.soft({ script, code, stdout }).toEqual({ script, code: 1, stdout: expect.stringContaining("server3") });
  }
  expect(await serving()).toEqual(expect.arrayContaining(before));
}

/** Expects that a stop fails, because the machine still has one of its pods. */
async function stopsUnconfirmed(folder: string, script: string): Promise<void> {
  expect(await type(folder, script)).toMatchObject({ code: 1, stdout: expect.stringContaining("may still run") });
}

/** Returns a service that stops first, and has the variable of its name in upper case as `V`. */
function idle(name: string, constraint: string, more = {}): object {
  return {
    image: "trireme.local/hello:1",
    entrypoint: ["sh", "-c", "[ $$V != broken ] && exec sleep 9999"],
    environment: { V: `\${${name.toUpperCase()}:-1}` },
    restart: "always",
    stop_grace_period: "1s",
    healthcheck: { test: "true" },
    deploy: { placement: { constraints: [constraint] }, update_config: { order: "stop-first", monitor: "1s" } },
    ...more,
  };
}

const SURVIVOR = "node.hostname == server1";
/** The first is server3, and the others follow once it is down. */
const LABELLED = "node.labels.first == yes";
const PROJECTS = {
  shop: {
    services: {
      db: {
        image: "postgres:15",
        command: "postgres -c shared_buffers=16MB",
        environment: { POSTGRES_PASSWORD: "secret", V: "${DB:-1}" },
        volumes: ["data:/var/lib/postgresql/data"],
        "x-trireme": { standbys: 2 },
      },
      web: idle("web", SURVIVOR, { depends_on: ["db"], volumes: ["uploads:/uploads"] }),
      api: idle("api", LABELLED),
    },
    volumes: { data: {}, uploads: {} },
  },
  notes: {
    services: {
      cache: idle("cache", LABELLED, { volumes: ["cache:/cache"] }),
      app: idle("app", SURVIVOR, { depends_on: ["cache"] }),
      site: idle("site", SURVIVOR, { volumes: ["pages:/pages"] }),
    },
    volumes: { cache: {}, pages: {} },
  },
  wiki: { services: { web: idle("web", LABELLED) } },
};
const query = (sql: string): string => `tri exec db -- psql -U postgres -Atc '${sql}'`;

beforeAll(async () => {
  const label = `${await kubectlPath()} --kubeconfig $(tri kubeconfig) label node`;
  const setUp = (folder: string, script: string): Promise<string> => works(folder, script, TIMEOUT.timeout);
  await setUp("", `tri up --small --servers 3; tri image load ${await buildPostgresImages()}`);
  await setUp("", `mkdir backups; tri backup enable ./backups --schedule none; ${label} server3 first=yes`);
  const deployed = Object.entries(PROJECTS).map(async ([name, file]) => {
    mkdirSync(join(work, name));
    writeFileSync(join(work, name, "compose.yaml"), JSON.stringify({ name, ...file }));
    await setUp(name, name === "wiki" ? "tri apply" : "tri apply; DB=2 WEB=2 APP=2 CACHE=2 tri apply");
  });
  await Promise.all(deployed);
  await setUp("shop", query("create table rows as select 1 as id"));
  await setUp("notes", "tri backup now");
  await setUp("", `tri local kill server3; ${label} server1 server2 first=yes`);
  await within(COMMAND_MS, "the failover", async () => {
    const all = await pods();
    expect(all.filter(isOnLostNode)).toHaveLength(4);
    expect(all.filter(isPodReady)).toHaveLength(7);
    expect(all.filter(isPodReady).some(isPrimary)).toBe(true);
  });
}, TIMEOUT.timeout);

afterAll(async () => {
  await works("", "tri down --purge", TIMEOUT.timeout);
  rmSync(work, { recursive: true });
}, TIMEOUT.timeout);

it("removes and starts a project whose stateless pod was on the machine", TIMEOUT, async () => {
  await stopsUnconfirmed("wiki", "tri stop");
  await works("wiki", "tri start; tri down; tri apply; tri down");
});

it("verifies the other machines, and cleans up", TIMEOUT, async () => {
  const { code, stdout } = await type("", "tri cluster verify --no-outage", TIMEOUT.timeout);
  expect(stdout).toMatch(/^fail +machines +not ready: server3[^]*^ok +paths [^]*^ok +clean-up/m);
  expect(code).toBe(1);
});

it("refuses to restart a database that lacks a member", TIMEOUT, async () => {
  await areRefused(
    "shop",
    "DB=3 WEB=3 tri plan",
    "DB=3 WEB=3 tri apply",
    "tri restart",
    "tri node drain server1 --delete-emptydir-data",
  );
});

it("changes the other services of that project, and rolls back across a change of the database", TIMEOUT, async () => {
  expect(await works("shop", "DB=2 WEB=3 API=3 tri apply")).toContain("node server3 is down");
  expect(await works("shop", "tri rollback --to-revision 1")).toContain("not updated");
  expect(await works("shop", "tri exec web env")).toMatch(/^V=1$/m);
  await works("shop", "tri restart web; tri scale api=2; tri ps; echo x | tri secret set KEY");
  expect(await works("shop", "tri logs")).toContain("is missing: node server3 is down");
  const followed = await type("shop", "timeout 20 tri logs -f");
  expect(followed).toMatchObject({ code: 124, stdout: expect.stringContaining("ready to accept") });
  await works("shop", "DB=9 tri run --rm --entrypoint true db");
});

it("refuses what needs a volume on the machine", TIMEOUT, async () => {
  await areRefused(
    "notes",
    "APP=2 CACHE=3 tri apply",
    "APP=3 CACHE=2 tri apply",
    "tri restart cache",
    "tri down",
    "tri backup now",
    "tri backup restore --yes",
    "tri volume move cache --to server2",
    "tri volume export cache ./cache.tar",
    "mkdir -p files; touch files/a; tri volume import cache ./files --replace",
    "tri exec cache true",
    "tri logs cache",
    "tri run --rm --entrypoint true cache",
    "tri run --rm --entrypoint true app",
  );
});

it("changes and rolls back the services beside that volume", TIMEOUT, async () => {
  const warning = "cache waits for node server3";
  expect(await works("notes", "APP=2 CACHE=2 SITE=2 tri apply")).toContain(warning);
  await works("notes", "tri undo --yes");
  expect(await works("notes", "tri rollback --to-revision 1")).toContain(warning);
  expect(await works("notes", "tri exec app env")).toMatch(/^V=1$/m);
  expect(await works("notes", "tri ps")).toMatch(/cache +0\/1 +Unknown \(server3 is down\)/);
  await areRefused("notes", "tri scale app=2");
  await works("notes", "tri logs");
  await stopsUnconfirmed("notes", "tri stop");
  await works("notes", "tri start site");
  await areRefused("notes", "tri start cache --timeout 30s");
});

it("backs up and restores the database, and moves the other volume", TIMEOUT, async () => {
  await works("shop", `tri backup now; ${query("delete from rows")}`);
  await works("shop", "tri backup restore --yes");
  expect(await works("shop", query("select id from rows"))).toBe("1\n");
  await works("shop", "tri volume export uploads ./uploads.tar; tri volume import uploads ./uploads.tar --replace");
});

it("changes the database after a stop, and starts it again after the machine was removed", TIMEOUT, async () => {
  // The restore has removed the member on the lost machine, so the stop has no pod to wait for.
  await works("shop", "tri stop db -n shop; DB=4 tri apply");
  expect(await works("shop", "tri exec db printenv V")).toBe("4\n");
  await works("shop", "tri down");
  await works("", "tri delete node server3");
  expect(await works("shop", "tri apply")).toContain("a standby is missing");
  await works("shop", "tri stop db -n shop; DB=5 tri apply");
  expect(await works("shop", query("select id from rows"))).toBe("1\n");
});
