/**
 * Goal: whatever happens to a database with standbys, the data of its last primary counts, or the backup that a person
 * has chosen. Method: a dedicated cluster with one project for each version of PostgreSQL, which take each step
 * together. Clients outside the cluster insert rows all the time, and record those that were acknowledged.
 */
import { globSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sleep } from "@trireme/base";
import { afterAll, beforeAll, expect, it } from "vitest";
import { CLUSTER, ROOT, kubectlPath } from "../cluster.ts";
import { expectAllTyped, followPage } from "../page.ts";
import { type Major, buildPostgresImages, volumeOf } from "../postgres/build.ts";
import { must, run, within } from "../process.ts";
import { IS_EXHAUSTIVE } from "../schedule.ts";

const NAME = `${CLUSTER.slice(0, 11)}-data`;
const TIMEOUT = { timeout: 900_000 };
const WAIT_MS = 240_000;
const STREAMS =
  "select count(*) from pg_stat_replication where sync_state = 'quorum' and reply_time > now() - '11s'::interval";
const work = mkdtempSync(join(tmpdir(), `trireme-${NAME}-`));
let kubectl = "";

const sh = (script: string, cwd = work): Promise<string> =>
  must("bash", ["-ec", `exec 2>&1; ${script}`], {
    env: { TRIREME_CLUSTER: NAME, PATH: `${ROOT}:${process.env["PATH"]}` },
    timeoutMs: TIMEOUT.timeout,
    cwd,
  });

const psqlPath = (): string => globSync("/usr/lib/postgresql/*/bin/psql")[0]!;

class Database {
  readonly project: string;
  /** The rows that the database must have. */
  acknowledged: number[] = [];
  private readonly major: Major;
  private readonly folder: string;
  private lastRow = 0;
  private writing: { readonly stop: AbortController; readonly ended: Promise<unknown> } | undefined;

  constructor(major: Major) {
    this.major = major;
    this.project = `pg${major}`;
    this.folder = join(work, this.project);
    mkdirSync(this.folder);
    writeFileSync(join(this.folder, "init.sql"), "create table rows (id integer primary key);");
  }

  sh(script: string): Promise<string> {
    return sh(script, this.folder);
  }

  /** Writes the compose file, and runs a command beside it. */
  with(standbys: number, script = "tri apply", others = {}): Promise<string> {
    const db = {
      image: `postgres:${this.major}`,
      command: "postgres -c shared_buffers=16MB",
      environment: { POSTGRES_USER: "app", POSTGRES_PASSWORD: "secret" },
      ports: [`${15_400 + this.major}:5432`],
      volumes: [`data:${volumeOf(this.major)}`, "./init.sql:/docker-entrypoint-initdb.d/init.sql:ro"],
      // This hook fails in a standby.
      "x-trireme": { standbys, backup: { before: "psql -U app -c 'delete from rows where id < 0'" } },
    };
    const file = { name: this.project, services: { db, ...others }, volumes: { data: {} } };
    writeFileSync(join(this.folder, "compose.yaml"), JSON.stringify(file));
    return this.sh(script);
  }

  /** Starts two writers unless they run, and waits until they have added rows. */
  async write(): Promise<void> {
    const stop = new AbortController();
    this.writing ??= { stop, ended: Promise.all([this.insert(stop.signal), this.insert(stop.signal)]) };
    const wanted = this.acknowledged.length + 10;
    await within(WAIT_MS, "rows are written", () => expect(this.acknowledged.length).toBeGreaterThan(wanted));
  }

  async pause(): Promise<void> {
    this.writing?.stop.abort();
    await this.writing?.ended;
    this.writing = undefined;
  }

  /** `where` is a service or a pod, with its project if that is another. */
  async rows(where = "db"): Promise<number[]> {
    const text = await this.sh(`tri exec ${where} -- psql -U app -Atc 'select id from rows order by id'`);
    return text.split("\n").filter(Boolean).map(Number);
  }

  /** Expects that the database takes writes, and has every acknowledged row. */
  async isWhole(): Promise<void> {
    await this.write();
    const expected = [...this.acknowledged];
    const found = new Set(await this.rows());
    expect(expected.filter((id) => !found.has(id))).toEqual([]);
  }

  /** Waits until all members are ready, and returns the primary. */
  primary(standbys = 2): Promise<{ pod: string; node: string }> {
    return within(WAIT_MS, `${this.project} has a primary and its standbys`, async () => {
      await sleep(2_000);
      const table = await this.sh("tri ps db -o wide");
      expect(table.match(/1\/1 +Running \(standby\)/g), table).toHaveLength(standbys);
      // A pod stays ready for a while after its machine has died.
      const streams = await this.sh(`tri exec db -- psql -U app -Atc "${STREAMS}"`);
      expect(Number(streams)).toBe(standbys);
      const [, pod = "", node = ""] = /(db-\d) .* 1\/1 +Running \(primary\).* (node\d)/.exec(table)!;
      return { pod, node };
    });
  }

  /**
   * Inserts a row, keeps the connection idle until the standbys have read each other's positions, and then inserts rows
   * until the connection is reset. Returns the acknowledged rows.
   */
  async writeAcrossElection(): Promise<number[]> {
    const first = this.lastRow + 1;
    this.lastRow += 100_000;
    const inserts = "seq -f 'insert into rows values (%.0f) returning id;'";
    const text = await this.sh(`exec 3< <(timeout 90 tri logs db --follow --tail 0 2>&1); logs=$!
      { ${inserts} ${first} ${first}; grep -qm 2 'Got response from' <&3; touch compared
        ${inserts} ${first + 1} ${this.lastRow}; } |
        timeout -sKILL 120 ${psqlPath()} '${this.url}' -qAt -v ON_ERROR_STOP=1 || true
      kill $logs || true; rm compared`);
    return (text.match(/^\d+$/gm) ?? []).map(Number);
  }

  private get url(): string {
    return `postgres://app:secret@127.0.0.1:${15_400 + this.major}/app?connect_timeout=3&sslmode=disable`;
  }

  private async insert(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const id = ++this.lastRow;
      // The client is killed, since a cancelled commit reports success.
      const psql = [psqlPath(), this.url, "-c", `insert into rows values (${id})`];
      const { code } = await run("timeout", ["-sKILL", "10", ...psql]);
      if (code === 0) this.acknowledged.push(id);
      await sleep(500);
    }
  }
}

/** Other tests run version 15. */
const MAJORS: readonly Major[] = IS_EXHAUSTIVE ? [17, 18] : [17];
const databases = MAJORS.map((major) => new Database(major));

/** Runs a step for all databases, and lets all end before it throws. */
async function each<T>(step: (db: Database, index: number) => Promise<T>): Promise<T[]> {
  const steps = databases.map(step);
  await Promise.allSettled(steps);
  return Promise.all(steps);
}

/** Takes the power from the machine of each primary until another member takes writes. */
async function failOver(): Promise<void> {
  const before = await each((db) => db.primary());
  for (const node of new Set(before.map((one) => one.node))) {
    await sh(`tri host kill ${node}`);
    await each((db) => db.isWhole());
    await sh(`tri host start ${node}`);
    await each((db) => db.primary());
  }
}

beforeAll(async () => {
  await sh(`tri up --servers 1 --nodes 3; tri image load ${await buildPostgresImages(MAJORS)}`);
  await sh("mkdir backups; tri backup enable ./backups --schedule none");
  kubectl = `${await kubectlPath()} --kubeconfig $(tri kubeconfig)`;
}, TIMEOUT.timeout);

afterAll(async () => {
  await each((db) => db.pause());
  await sh("tri down --purge");
  rmSync(work, { recursive: true });
}, TIMEOUT.timeout);

it("refuses standbys without nodes for them, and rolls back a release that fails with them", TIMEOUT, async () => {
  await each(async (db) => {
    await db.with(0);
    await db.write();
    await expect(db.with(3)).rejects.toThrow("need 4 nodes, but only 3");
    const web = { image: "trireme.local/hello:1", entrypoint: "false", depends_on: ["db"] };
    await expect(db.with(2, "tri apply", { web })).rejects.toThrow("was rolled back");
    await db.isWhole();
    await expect(db.with(2, "sed -i s/shared_buffers/typo/ compose.yaml; tri apply")).rejects.toThrow(
      "was rolled back",
    );
    await db.isWhole();
  });
});

it("adopts a database with data, and sends commands to its primary", TIMEOUT, async () => {
  await each(async (db) => {
    expect(await db.with(2, "tri plan || true")).toMatch(/standbys none -> 2[^]*it is down meanwhile/);
    await db.sh("tri apply");
    await db.primary();
    await db.isWhole();
    expect(await db.sh("tri apply")).toContain("unchanged");
    await expect(db.sh("tri scale db=1")).rejects.toThrow("cannot be scaled");
    expect(await db.sh("tri logs db --tail 1")).toMatch(/^db-2 +\|/m);
    expect(await db.sh("tri run --rm db find /var/lib/postgresql -maxdepth 3")).not.toContain("PG_VERSION");
  });
});

it("loses no row with the machine of the primary", TIMEOUT, async () => {
  await failOver();
  await each(async (db) => {
    expect(await db.sh("tri exec db -- psql -U app -Atc 'select pg_is_in_recovery()'")).toBe("f\n");
  });
});

it("loses no row of an open connection if Patroni hangs while its PostgreSQL works", TIMEOUT, async () => {
  await each(async (db) => {
    const { pod } = await db.primary();
    // Patroni is the first child of the container's init process.
    const signal = (name: string) =>
      db.sh(`tri exec ${pod} -- sh -c 'set -- $(cat /proc/1/task/1/children); kill -${name} $1'`);
    await db.pause();
    await signal("STOP");
    const rows = await db.writeAcrossElection().finally(() => signal("CONT"));
    expect(rows).not.toEqual([]);
    db.acknowledged.push(...rows);
    expect((await db.primary()).pod).not.toBe(pod);
    await db.isWhole();
  });
});

it("keeps a restored backup on all members, until the restore is undone", TIMEOUT, async () => {
  await each(async (db) => {
    await db.pause();
    const saved = await db.rows();
    // The seed replaces the members' role, which this privilege keeps from being dropped.
    await db.sh("tri exec db -- psql -U app -c 'grant select on rows to trireme_standbys'");
    await db.sh("tri backup now");
    await db.write();
    await db.pause();
    await db.sh("tri volume restore db --yes");
    await db.primary();
    for (const pod of ["db-0", "db-1", "db-2"]) expect(await db.rows(pod)).toEqual(saved);
    await db.sh(`tri undo -p ${db.project} --yes`);
    await db.primary();
    await db.sh("tri stop db; tri start db");
    await db.isWhole();
  });
});

it("replaces the password of the members as the guide says", TIMEOUT, async () => {
  await each(async (db) => {
    const password = () =>
      sh(`${kubectl} get secret db-standbys -n ${db.project} -o jsonpath={.data.password} | base64 -d`);
    const logIn = (text: string) =>
      db.sh(`tri exec db -- psql -h db 'dbname=app user=trireme_standbys password=${text}' -Atc 'select 1'`);
    const old = await password();
    const shell = async (script: string) => ({ code: 0, stdout: await db.sh(script), stderr: "" });
    await followPage("docs/guides/database-password.md", shell, {
      only: ["If the database has standbys"],
      replace: { shop: db.project },
    });
    await db.primary();
    await db.isWhole();
    expect(await logIn(await password())).toBe("1\n");
    await expect(logIn(old)).rejects.toThrow("password authentication failed");
  });
});

it("continues without standbys on the data of the last primary", TIMEOUT, async () => {
  await failOver();
  await each(async (db) => {
    await db.with(0);
    await db.isWhole();
    expect(await db.sh("tri exec db -- psql -U app -Atc 'table pg_replication_slots'")).toBe("");
  });
});

it("lets no old standby lead while the member with the data is late", TIMEOUT, async () => {
  const homes = await each(async (db) => /node\d/.exec(await db.sh("tri ps db -o wide"))![0]);
  await sh(`${kubectl} cordon ${homes.join(" ")}`);
  await each((db) => db.with(2, "tri apply --detach --no-rollback"));
  // Longer than Patroni's lock lasts.
  await sleep(60_000);
  expect(await sh(`${kubectl} get pods -A -l trireme.dev/role=primary -o name`)).toBe("");
  await sh(`${kubectl} uncordon ${homes.join(" ")}`);
  await each(async (db) => {
    await db.primary();
    await db.sh("tri apply");
    await db.isWhole();
  });
});

it("gives a clone one database that takes writes", TIMEOUT, async () => {
  await each(async (db) => {
    const copy = `${db.project}-copy`;
    const saved = [...db.acknowledged];
    expect(await db.sh(`tri backup now; tri clone ${db.project} ${copy}`)).toContain("db runs without standbys");
    expect(await db.rows(`-n ${copy} db`)).toEqual(expect.arrayContaining(saved));
    await db.sh(`tri exec -n ${copy} db -- psql -h db 'user=app password=secret' -c 'delete from rows'`);
    expect(await db.sh(`tri ps -q -n ${copy}`)).toBe("db-0\n");
    await db.sh(`tri down -p ${copy}`);
    await db.isWhole();
  });
});

it("keeps the data through down, and up without the key", TIMEOUT, async () => {
  await failOver();
  await each(async (db) => {
    await db.sh("tri down");
    await db.with(0);
    await db.isWhole();
  });
});

it("rolls back across the key, with the data only on request", TIMEOUT, async () => {
  await each(async (db) => {
    await db.pause();
    const saved = await db.rows();
    await db.sh("tri backup now");
    await db.with(2);
    await db.isWhole();
    await db.pause();
    const left = (await db.sh(`tri rollback ${db.project} --history | tail -n 1`)).split(" ")[0];
    await db.sh(`tri rollback ${db.project} --data --yes`);
    expect(await db.rows()).toEqual(saved);
    db.acknowledged = saved;
    await db.isWhole();
    await db.sh(`tri rollback ${db.project} --to-revision ${left}`);
    await db.primary();
    await db.isWhole();
  });
});

it("changes the number of standbys, and leaves nothing after down --volumes", TIMEOUT, async () => {
  await sh("tri up --nodes 4");
  await each(async (db) => {
    await db.with(3);
    await db.primary(3);
    await db.isWhole();
    await db.pause();
    await db.sh("tri down --volumes");
    await expect(sh(`${kubectl} get namespace ${db.project}`)).rejects.toThrow("NotFound");
  });
});

it("has typed each block of the manual that names this file", expectAllTyped);
