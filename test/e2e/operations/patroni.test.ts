/**
 * Goal: on three machines that are each server and node, only the loss of its own machine stops a primary, and members
 * repair themselves. Method: a dedicated cluster with a hardened database. A client inserts rows through the primary's
 * machine during each fault. `tri bench failover` takes the primary's machine.
 */
import { globSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sleep } from "@trireme/base";
import { afterAll, beforeAll, expect, it } from "vitest";
import { CLUSTER, ROOT } from "../cluster.ts";
import { buildPostgresImages } from "../postgres/build.ts";
import { must, within } from "../process.ts";

interface Server {
  readonly name: string;
  readonly address: string;
  readonly pids: { readonly store: number; readonly control: number };
}

const NAME = `${CLUSTER.slice(0, 11)}-kit`;
const TIMEOUT = { timeout: 900_000 };
const WAIT_MS = 240_000;
/** Longer than the lock's ttl. */
const FAULT_MS = 30_000;
const work = mkdtempSync(join(tmpdir(), `trireme-${NAME}-`));

const sh = (script: string): Promise<string> =>
  must("bash", ["-ec", `exec 2>&1; ${script}`], {
    env: { TRIREME_CLUSTER: NAME, PATH: `${ROOT}:${process.env["PATH"]}` },
    timeoutMs: TIMEOUT.timeout,
    cwd: work,
  });

async function sql({ address }: Server, ...statements: string[]): Promise<string> {
  const psql = [globSync("/usr/lib/postgresql/*/bin/psql")[0]!, `postgres://app:secret@${address}:15432/app`, "-qAt"];
  // The client is killed, since a cancelled commit reports success.
  return (await must("timeout", ["-sKILL", "20", ...psql, ...statements.flatMap((one) => ["-c", one])])).trim();
}

function apply(maxConnections: number): Promise<string> {
  const db = {
    image: "postgres:15",
    // The kit must raise the last two, also for the first start.
    command: `postgres -c shared_buffers=16MB -N ${maxConnections} -c wal_level=minimal -c max_wal_senders=0`,
    secrets: ["password"],
    // A nested folder, as in version 18, and a variable that would override the members' password.
    environment: {
      PGDATA: "/data/15/docker",
      PGPASSWORD: "secret",
      POSTGRES_USER: "app",
      POSTGRES_PASSWORD_FILE: "/run/secrets/password",
    },
    // It fails on a standby.
    healthcheck: { test: "psql -U app -c 'select txid_current()'" },
    user: "4321:4321",
    read_only: true,
    cap_drop: ["ALL"],
    tmpfs: ["/var/run/postgresql:mode=1777", "/var/lib/postgresql/data"],
    ports: ["15432:5432"],
    volumes: ["data:/data"],
    "x-trireme": { standbys: 2 },
  };
  const project = {
    name: "kit",
    services: { db },
    volumes: { data: {} },
    secrets: { password: { content: "secret" } },
  };
  writeFileSync(join(work, "compose.yaml"), JSON.stringify(project));
  return sh("tri up");
}

/** Waits until both standbys stream, and returns the members with the primary first. */
async function members(): Promise<(Server & { pod: string })[]> {
  // After a power cut, the pod's status and the primary's sender both outlast a standby.
  const isStreaming = `sync_state = 'quorum' and reply_time > '${new Date().toISOString()}'`;
  const rows = await within(WAIT_MS, "all members are ready", async () => {
    const table = await sh("tri ps db -o wide");
    const ready = [...table.matchAll(/(db-\d) .* 1\/1 +Running \((primary|standby)\).* (server\d)/g)];
    ready.sort((a, b) => a[2]!.localeCompare(b[2]!));
    expect(
      ready.map((row) => row[2]),
      table,
    ).toEqual(["primary", "standby", "standby"]);
    return ready;
  });
  const { servers } = JSON.parse(await sh("tri status -o json 2>/dev/null || true")) as { servers: Server[] };
  const found = rows.map(([, pod, , node]) => ({ ...servers.find(({ name }) => name === node)!, pod: pod! }));
  await within(WAIT_MS, "both standbys are in the quorum", async () => {
    expect(await sql(found[0]!, `select count(*) from pg_stat_replication where ${isStreaming}`)).toBe("2");
  });
  return found;
}

/** Expects that every insert succeeds for this time, and that the server does not restart. */
async function keepsWriting(primary: Server, ms: number): Promise<void> {
  const starts = new Set<string>();
  for (const end = Date.now() + ms; Date.now() < end; await sleep(1000)) {
    starts.add(await sql(primary, "insert into rows default values returning pg_postmaster_start_time()"));
  }
  expect(starts.size).toBe(1);
}

async function whileStopped(pids: readonly number[], during: () => Promise<void>): Promise<void> {
  for (const pid of pids) process.kill(pid, "SIGSTOP");
  await during().finally(() => pids.forEach((pid) => process.kill(pid, "SIGCONT")));
}

const folderOn = (host: string): string => `$(dirname $(find /var/lib/trireme/${NAME}/hosts/${host} -name pg_wal))`;

/** Writes some segments through `entry`, and deletes those before the last checkpoint on the primary's machine. */
async function removeOldWal(entry: Server, primary: string): Promise<void> {
  const write = ["insert into rows default values", "select pg_switch_wal()"];
  await sql(entry, ...write, ...write, ...write, "checkpoint", "insert into rows default values");
  const current = await sql(entry, "select redo_wal_file from pg_control_checkpoint()");
  await sh(`cd ${folderOn(primary)}/pg_wal; for file in 0???????????????????????; do
    [[ ! $file < ${current} ]] || rm $file; done`);
}

beforeAll(async () => {
  await sh(`tri up --small --servers 3 --disk-size 8Gi; tri image load ${await buildPostgresImages()}`);
  const metadata = { name: "kit", annotations: { "trireme.dev/user-namespaces": "true" } };
  writeFileSync(join(work, "namespace.json"), JSON.stringify({ apiVersion: "v1", kind: "Namespace", metadata }));
  await sh("tri apply -f namespace.json");
  await apply(60);
  await sql((await members())[0]!, "create table rows (id serial)");
}, TIMEOUT.timeout);

afterAll(async () => {
  await sh("tri down --purge");
  rmSync(work, { recursive: true });
}, TIMEOUT.timeout);

it("keeps the user's slots, and adds none", TIMEOUT, async () => {
  const [primary] = await members();
  await sql(primary!, "select pg_create_physical_replication_slot('own')", "select pg_sleep(6)");
  expect(await sql(primary!, "select slot_name from pg_replication_slots")).toBe("own");
});

it.each([
  ["kill", "start"],
  ["freeze", "thaw"],
])(
  "keeps the primary through a %s of the standby's machine on which it renews the lock",
  TIMEOUT,
  async (fault, end) => {
    const [primary, ...standbys] = await members();
    // A member keeps a server until it fails.
    await whileStopped([primary!.pids.control], () => keepsWriting(primary!, 8000));
    const log = await sh(`tri logs ${primary!.pod}`);
    const [, address] = [...log.matchAll(/Selected new K8s API server endpoint https:\/\/([\d.]+)/g)].at(-1)!;
    const { name } = standbys.find((one) => one.address === address)!;
    await sh(`tri local ${fault} ${name}`);
    await keepsWriting(primary!, FAULT_MS).finally(() => sh(`tri local ${end} ${name}`));
    await keepsWriting(primary!, 10_000);
  },
);

it("stops no write during a minute without the majority of the servers", TIMEOUT, async () => {
  const [primary, ...standbys] = await members();
  const stores = standbys.map(({ pids }) => pids.store);
  await whileStopped(stores, () => keepsWriting(primary!, 60_000));
  await keepsWriting(primary!, 20_000);
});

it("elects no former primary that lacks the commits of its successor", TIMEOUT, async () => {
  const [first, ...standbys] = await members();
  await sh(`tri local kill ${first!.name}`);
  const insert = "insert into rows default values returning id";
  const id = await within(WAIT_MS, "a standby takes over", () => sql(standbys[0]!, insert));
  const [, second] = /Running \(primary\).* (server\d)/.exec(await sh("tri ps db -o wide || true"))!;
  const last = standbys.find(({ name }) => name !== second)!;
  // The crash recovery of the first one moves its position to the next segment, beyond that commit.
  await sh(`tri local kill ${second}; tri local start ${first!.name}`);
  await within(WAIT_MS, "a primary runs", () => sql(last, "insert into rows default values"));
  expect(await sql(last, `select count(*) from rows where id = ${id}`)).toBe("1");
  expect(await sh("tri ps db -o wide || true")).toMatch(new RegExp(`Running \\(primary\\).* ${last.name}`));
  await sh(`tri local start ${second}`);
});

it("replaces a primary whose disk has stalled, and takes it back as a standby", TIMEOUT, async () => {
  const [first, other] = await members();
  const insert = "insert into rows default values returning id";
  const id = await sql(first!, insert);
  await sh(`tri local stall ${first!.name}`);
  try {
    await within(WAIT_MS, "a standby takes over", () => sql(other!, insert));
    await within(WAIT_MS, "status names the fix", async () => {
      expect(await sh("tri status || true")).toContain(`switch ${first!.name} off`);
    });
  } finally {
    await sh(`tri local heal ${first!.name}`);
  }
  const [next] = await members();
  expect(next!.name).not.toBe(first!.name);
  expect(await sql(next!, `select count(*) from rows where id = ${id}`)).toBe("1");
});

it("warns of an ALTER SYSTEM until it is reset", TIMEOUT, async () => {
  const [primary] = await members();
  const isWarned = async () => (await sh("tri status || true")).includes("a restart changes work_mem");
  await sql(primary!, "alter system set work_mem = '9MB'");
  await within(WAIT_MS, "status warns", async () => expect(await isWarned()).toBe(true));
  await sql(primary!, "alter system reset work_mem");
  await within(WAIT_MS, "the warning ends", async () => expect(await isWarned()).toBe(false));
});

it("copies the primary without a rewind if a former primary returns after its WAL is gone", TIMEOUT, async () => {
  const [former, other] = await members();
  await sh(`tri local kill ${former!.name}`);
  await within(WAIT_MS, "a standby takes over", () => sql(other!, "insert into rows default values"));
  const [, name] = /Running \(primary\).* (server\d)/.exec(await sh("tri ps db -o wide || true"))!;
  await removeOldWal(other!, name!);
  await sh(`tri local start ${former!.name}`);
  await members();
  expect(await sh(`tri logs ${former!.pod}`)).toContain("has removed the WAL that a rewind needs");
});

it("copies the primary again after an interrupted copy, and when the WAL is gone", TIMEOUT, async () => {
  const [primary, interrupted, late] = await members();
  await sh(`tri local kill ${late!.name}`);
  await removeOldWal(primary!, primary!.name);
  await sh(`tri local start ${late!.name}`);
  await members();

  await sh(`tri local kill ${interrupted!.name}; data=${folderOn(interrupted!.name)}
    mkfifo $data/.incomplete; rm -r $data/base/*; tri local start ${interrupted!.name}`);
  await members();
  const count = await sql(primary!, "select count(*) from rows");
  for (const { pod } of [interrupted!, late!]) {
    expect(await sh(`tri exec ${pod} -- psql -U app -Atc 'select count(*) from rows'`)).toBe(`${count}\n`);
  }
});

it.each([80, 40])("changes max_connections to %i with an apply", TIMEOUT, async (limit) => {
  await apply(limit);
  const [primary] = await members();
  await within(WAIT_MS, "the primary has the limit", async () => {
    expect(await sql(primary!, "show max_connections")).toBe(`${limit}`);
  });
});

it("loses no row in a power cut of all machines", TIMEOUT, async () => {
  const [primary, ...standbys] = await members();
  const count = await sql(primary!, "select count(*) from rows");
  await sh("tri local kill server1 server2 server3; tri local start server1 server2 server3");
  await within(WAIT_MS, "a primary runs", () => sql(standbys[0]!, "select txid_current()"));
  const [next] = await members();
  expect(await sql(next!, "select count(*) from rows")).toBe(count);
  expect(await sql(next!, "show synchronous_standby_names")).toMatch(/^ANY 1 /);
});
