/**
 * Goal: an upgrade disturbs neither a database with standbys nor a volume with `max_loss`, and the new version continues
 * the releases of the old one. Method: the old version deploys a project on three machines. A visitor writes rows and
 * files and reads a page all the time, and records what was acknowledged. The versions are those of upgrade.test.ts.
 */
import { globSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type PersistentVolume, type Pod, isPodReady } from "@trireme/api";
import { sleep } from "@trireme/base";
import { ensureBuilt } from "@trireme/cli";
import { epochOf, freshCopyOf, homeOf, maxLossOf } from "@trireme/contracts";
import { systemPath } from "@trireme/machine";
import { afterAll, beforeAll, expect, it } from "vitest";
import { checkoutToUpgrade } from "../../last-release.ts";
import { NEXT_VERSION, copyAsNextVersion } from "../../next-build.ts";
import { type Any, CLUSTER, ROOT, getJson, useKubeconfig } from "../cluster.ts";
import { fetchText } from "../http.ts";
import { buildPostgresImages } from "../postgres/build.ts";
import { expectThat, must, within } from "../process.ts";

const NAME = `${CLUSTER.slice(0, 14)}-kept`;
const TIMEOUT = { timeout: 900_000 };
const WAIT_MS = 240_000;
const REQUEST_MS = 30_000;
const PAUSE_MS = 250;
const DB_PORT = 15_415;

const HELLO = { image: "trireme.local/hello:1", environment: { RELEASE: "${RELEASE:-}" } };
const hosted = (name: string) => ({
  restart: "always",
  "x-trireme": { host: `${name}.test`, port: 8080, https: false },
});
/** A CGI program that creates the file that its query names. */
const STORE = '#!/bin/sh\nprintf "\\r\\n"; touch /uploads/$$QUERY_STRING && echo stored';
const PROJECT = {
  name: "shop",
  services: {
    db: {
      image: "postgres:15",
      command: "postgres -c shared_buffers=16MB",
      environment: { POSTGRES_PASSWORD: "secret" },
      ports: [`${DB_PORT}:5432`],
      volumes: ["data:/var/lib/postgresql/data"],
      "x-trireme": { standbys: 2 },
    },
    web: { ...HELLO, ...hosted("web"), scale: 2, depends_on: ["db"] },
    files: {
      ...HELLO,
      ...hosted("files"),
      entrypoint: ["sh", "-ec", `echo '${STORE}' >/www/cgi-bin/store; chmod +x /www/cgi-bin/store; exec hello`],
      volumes: ["uploads:/uploads"],
    },
    report: { ...HELLO, entrypoint: ["true"], "x-trireme": { schedule: "* * * * *" } },
  },
  volumes: { data: {}, uploads: { "x-trireme": { max_loss: "2m" } } },
};
/** Three members, two replicas of `web`, and `files`. */
const PODS = 6;

const work = mkdtempSync(join(tmpdir(), "trireme-upgrade-data-"));
const next = join(work, "next");
/** The address of a machine. The ports of 127.0.0.1 belong to the balancer, which only a local cluster has. */
let address = "";
let ledgers: Readonly<Record<"rows" | "files" | "pages", Ledger>> | undefined;

/** Sends one numbered request after the other, and records the outcomes. */
class Ledger {
  readonly acknowledged: number[] = [];
  readonly errors: string[] = [];
  private readonly sending: Promise<void>;
  private isStopped = false;

  constructor(send: (id: number) => Promise<unknown>) {
    this.sending = this.repeat(send);
  }

  /** Waits for further acknowledgements, and returns all so far. */
  async advance(): Promise<number[]> {
    const wanted = this.acknowledged.length + 3;
    await within(WAIT_MS, "requests succeed", () =>
      expect(this.acknowledged.length, this.errors.at(-1)).toBeGreaterThan(wanted),
    );
    return [...this.acknowledged];
  }

  stop(): Promise<void> {
    this.isStopped = true;
    return this.sending;
  }

  private async repeat(send: (id: number) => Promise<unknown>): Promise<void> {
    for (let id = 1; !this.isStopped; id++) {
      await send(id).then(
        () => this.acknowledged.push(id),
        (error: Error) => this.errors.push(`${new Date().toISOString()}: ${error.message}`),
      );
      await sleep(PAUSE_MS);
    }
  }
}

/** Runs the `tri` of a folder beside the compose file, whose variable is `release`. */
function tri(from: string, args: string, release = ""): Promise<string> {
  // A release would find the pinned runtime of this checkout on PATH.
  const env = {
    PATH: systemPath(),
    TRIREME_CLUSTER: NAME,
    RELEASE: release,
    ...(from === next && { TRIREME_NO_BUILD: "1" }),
  };
  return must(join(from, "tri"), args.split(" "), { env, cwd: work, timeoutMs: TIMEOUT.timeout });
}

/** Runs statements in one connection. A timeout kills the client, since a cancelled commit reports success. */
async function sql(...statements: string[]): Promise<string[]> {
  const url = `postgres://postgres:secret@${address}:${DB_PORT}/postgres?connect_timeout=10&sslmode=disable`;
  const args = [url, "-XqAt", "-v", "ON_ERROR_STOP=1", ...statements.flatMap((one) => ["-c", one])];
  const text = await must(globSync("/usr/lib/postgresql/*/bin/psql")[0]!, args, { timeoutMs: REQUEST_MS });
  return text.split("\n").filter(Boolean);
}

const visit = (service: string, program: string): Promise<string> =>
  fetchText(`http://${address}/cgi-bin/${program}`, REQUEST_MS, { host: `${service}.test` });

/** Expects that the pods of both hosts have this value of the variable. */
async function expectRelease(release: string): Promise<void> {
  for (const service of ["web", "files"]) {
    const page = await within(WAIT_MS, `${service} responds`, () => visit(service, "env"));
    expect(page.split("\n"), service).toContain(`RELEASE=${release}`);
  }
}

/** Waits until all services are ready, and returns the identity of each of their containers. */
function containers(): Promise<string[]> {
  return within(WAIT_MS, "all pods are ready", async () => {
    const all: Pod[] = (await getJson("pods", "-n", "shop")).items;
    const pods = all.filter(({ metadata }) => !metadata.name.startsWith("report-"));
    expect(pods.map(isPodReady)).toEqual(Array.from({ length: PODS }, () => true));
    const describe = ({ metadata, status }: Pod): string[] =>
      status!.containerStatuses!.map((one) => `${metadata.name} ${one.containerID} ${one.restartCount}`);
    return pods.flatMap(describe).toSorted();
  });
}

/** Waits until both standbys stream. Returns the primary's address, start time and timeline. */
function primary(): Promise<string[]> {
  return within(WAIT_MS, "both standbys stream", async () => {
    const [written] = await sql("select pg_current_wal_lsn()");
    const streams = `select count(*) from pg_stat_replication where sync_state = 'quorum' and replay_lsn >= '${written}'`;
    expect(await sql("select pg_sleep(1)", streams)).toEqual(["2"]);
    return sql("select inet_server_addr(), pg_postmaster_start_time(), left(pg_walfile_name(pg_current_wal_lsn()), 8)");
  });
}

async function uploads(): Promise<PersistentVolume> {
  const all: PersistentVolume[] = (await getJson("pv")).items;
  return all.find((one) => maxLossOf(one) !== undefined)!;
}

/** Waits until the volume gets another fresh copy. Returns its node and epoch, which a failover changes. */
async function copiedVolume(): Promise<string> {
  const earlier = freshCopyOf(await uploads())?.id;
  return within(WAIT_MS, "the volume has a new copy", async () => {
    const volume = await uploads();
    const copy = freshCopyOf(volume);
    expectThat(copy !== undefined && copy.id !== earlier, JSON.stringify(volume.status?.data));
    return `${homeOf(volume)} ${epochOf(volume)}`;
  });
}

/** Expects that writes succeed, that none that was acknowledged is missing, and that the cluster is healthy. */
async function expectWhole(): Promise<void> {
  const { rows, files } = ledgers!;
  const [sentRows, sentFiles] = await Promise.all([rows.advance(), files.advance()]);
  const storedRows = new Set((await sql("select id from rows")).map(Number));
  const storedFiles = new Set(readdirSync((await uploads()).spec.local!.path).map(Number));
  expect(sentRows.filter((id) => !storedRows.has(id))).toEqual([]);
  expect(sentFiles.filter((id) => !storedFiles.has(id))).toEqual([]);
  await within(WAIT_MS, "the cluster is healthy", async () => {
    const { health } = JSON.parse(await tri(next, "status -o json"));
    // The machines share their cores with other tests.
    expect(health.problems.filter(({ id }: Any) => !id.startsWith("cpu/"))).toEqual([]);
    expect(health.state).not.toBe("Starting");
  });
}

/** Prints the figures of the visitor. Returns its errors since the previous call. */
function takeErrors(): Record<string, string[]> {
  const all = Object.entries(ledgers!);
  const figures = all.map(([name, one]) => `${one.acknowledged.length} ${name} so far, ${one.errors.length} failed`);
  console.log(figures.join("; "));
  return Object.fromEntries(all.map(([name, { errors }]) => [name, errors.splice(0)]));
}

const NO_ERRORS = { rows: [], files: [], pages: [] };

beforeAll(async () => {
  process.env.TRIREME_ROOT = ROOT;
  ensureBuilt("bundles", "images", "patroni");
  copyAsNextVersion(next);
  const old = checkoutToUpgrade(join(work, "old"));
  // A checkout downloads these only on request.
  await tri(old, "dev install restic rclone");
  await tri(old, "up --small --servers 3");
  await tri(old, `image load ${await buildPostgresImages()}`);
  writeFileSync(join(work, "compose.yaml"), JSON.stringify(PROJECT));
  for (const release of ["1", "2"]) await tri(old, "up", release);

  const { kubeconfig, nodes } = JSON.parse(await tri(old, "status -o json"));
  useKubeconfig(kubeconfig);
  address = nodes[0].address;
  await primary();
  await sql("create table rows (id integer primary key)");
  await expectRelease("2");
  ledgers = {
    // A connection is open for most of the time, so a reset fails a write.
    rows: new Ledger((id) => sql("select pg_sleep(0.5)", `insert into rows values (${id})`)),
    files: new Ledger(async (id) => expect(await visit("files", `store?${id}`)).toBe("stored\n")),
    pages: new Ledger(async () => expect(await visit("web", "env")).toContain("RELEASE=")),
  };
}, 1_800_000);

afterAll(async () => {
  for (const ledger of Object.values(ledgers ?? {})) await ledger.stop();
  await must(join(ROOT, "tri"), ["down", "--purge", "--cluster", NAME], { cwd: ROOT, timeoutMs: WAIT_MS });
  rmSync(work, { recursive: true });
}, TIMEOUT.timeout);

it("upgrades without a failed request, a lost write, a restart or a failover", TIMEOUT, async () => {
  const observe = () => Promise.all([containers(), primary(), copiedVolume()]);
  const before = await observe();

  await tri(next, "upgrade");

  const upgradedAt = Date.now();
  expect(await tri(next, "version")).toContain(`Server Version: v${NEXT_VERSION}`);
  await within(WAIT_MS, "a scheduled run succeeds", async () => {
    const { status } = await getJson("cronjob", "report", "-n", "shop");
    expect(Date.parse(status.lastSuccessfulTime)).toBeGreaterThan(upgradedAt);
  });
  expect.soft(await observe()).toEqual(before);
  await expectWhole();
  expect(takeErrors()).toEqual(NO_ERRORS);
});

it("restarts nothing for the unchanged file", TIMEOUT, async () => {
  const observe = () => Promise.all([containers(), primary()]);
  const before = await observe();
  await tri(next, "up", "2");
  await expectWhole();
  expect.soft(await observe()).toEqual(before);
  expect(takeErrors()).toEqual(NO_ERRORS);
});

it("releases a change, and rolls back to a revision of the old version", TIMEOUT, async () => {
  const members = async (): Promise<string[]> => (await containers()).filter((one) => one.startsWith("db-"));
  const observe = () => Promise.all([members(), primary(), copiedVolume()]);
  const before = await observe();
  await tri(next, "up", "3");
  await expectRelease("3");
  await tri(next, "rollback shop --to-revision 1");
  await expectRelease("1");
  expect.soft(await observe()).toEqual(before);
  await expectWhole();
  // The only writer of a volume stops first.
  expect(takeErrors()).toMatchObject({ rows: [], pages: [] });
});

it("loses no row while the members change to the new Patroni, one after the other", TIMEOUT, async () => {
  const before = await containers();
  await tri(next, "restart db", "1");
  await primary();
  const kept = (await containers()).filter((one) => before.includes(one));
  expect(kept).toEqual(before.filter((one) => !one.startsWith("db-")));
  const program = readFileSync(join(ROOT, "deploy/patroni/kit/member.py"), "utf8");
  for (const member of ["db-0", "db-1", "db-2"])
    expect.soft(await tri(next, `exec ${member} -- cat /.trireme/kit/member.py`, "1"), member).toBe(program);
  await expectWhole();
  // Writes pause for the switchover.
  expect(takeErrors()).toMatchObject({ files: [], pages: [] });
});
