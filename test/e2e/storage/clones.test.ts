/**
 * Goal: a copy has its project's data, cannot affect the project or the outside, and disappears; a verification passes
 * only for backups that work. Method: the example blog with PostgreSQL, which mails through a port of a node, and a
 * small project with folders and a schedule, which a tenant copies. The first has its backups on another node, and the
 * second in a directory.
 */
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  type Any,
  CLUSTER,
  ROOT,
  ensureCluster,
  getJson,
  kubectl,
  leaveNamespace,
  tri,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { fetchText } from "../http.ts";
import { untilLeftoverClaimsAreGone } from "../leftovers.ts";
import { type Finished, eventually, run, within } from "../process.ts";

const LONG = { timeoutMs: 240_000 };
const work = mkdtempSync(join(tmpdir(), "trireme-clones-"));
const repository = join(work, "repository");
const write = (name: string, text: string): string => {
  writeFileSync(join(work, name), text);
  return join(work, name);
};

/** Runs `tri`, as an administrator unless the arguments name a kubeconfig, and expects an exit code. */
async function exits(expected: number, args: readonly string[], options = {}): Promise<Finished> {
  const all = { ...LONG, ...options };
  const done = await (args.includes("--kubeconfig") ? run(join(ROOT, "tri"), args, all) : tri(args, all));
  expect(done.code, done.stdout + done.stderr).toBe(expected);
  return done;
}

const ok = async (args: readonly string[], options = {}): Promise<string> => (await exits(0, args, options)).stdout;
const failure = async (args: readonly string[]): Promise<string> => (await exits(1, args)).stderr;

/** Waits until no namespace or volume with this prefix is left, in the API and on the nodes. */
function gone(prefix: string, folders: readonly string[] = []): Promise<void> {
  return within(90_000, `${prefix} is gone`, async () => {
    const { items } = await getJson("namespaces,pv");
    const names = items.map(({ metadata, spec }: Any) => spec.claimRef?.namespace ?? metadata.name);
    expect(names.filter((name: string) => name.startsWith(prefix))).toEqual([]);
    expect(globSync([...folders])).toEqual([]);
  });
}

beforeAll(async () => {
  mkdirSync(repository);
  await ensureCluster();
  await untilLeftoverClaimsAreGone();
});

afterAll(async () => {
  await triOk("backup", "disable");
  await kubectl("patch", "cm", "trireme-settings", "-n", "kube-system", "-p", '{"data":{"backup.schedule":null}}');
  await tryKubectl(["delete", "secret", "trireme-backup", "-n", "kube-system"]);
  rmSync(work, { recursive: true });
});

describe("a project with folders, a secret and a schedule", () => {
  const file = (more = ""): string => `
name: notes
services:
  app:
    image: trireme.local/hello:1
    stop_grace_period: 0s
    environment: { WORD: "\${WORD:?}" }
    volumes: ["./data:/data", "./fixed:/fixed:ro", "./app.conf:/etc/app.conf"]
    x-trireme: { host: notes.localhost, port: 8080, https: false, backup: { check: cat /data/rows } }
    ${more}
  nightly: { image: "trireme.local/hello:1", command: "true", x-trireme: { schedule: "0 3 * * *" } }
`;
  const sh = (project: string, script: string) =>
    kubectl("exec", "-n", project, "app-0", "-c", "app", "--", "sh", "-ec", script);
  let tenant: string[] = [];

  beforeAll(async () => {
    for (const name of ["data", "fixed", "preview"]) mkdirSync(join(work, name));
    write("fixed/text", "fixed\n");
    write("app.conf", "setting\n");
    write("data/rows", "first\n");
    await ok(["secret", "set", "WORD", "-p", "notes"], { input: "secret" });
    await ok(["apply", "-f", write("compose.yaml", file())]);
    tenant = ["--kubeconfig", write("ci.kubeconfig", await ok(["user", "add", "ci", "--project", "notes"]))];
  }, 120_000);

  afterAll(async () => {
    await tri(["user", "remove", "ci", "--project", "notes"]);
    await tri(["down", "-f", join(work, "compose.yaml"), "--volumes"]);
    await leaveNamespace("notes");
    await triOk("backup", "disable");
  });

  it("is not copied without a backup, or over a namespace", async () => {
    expect(await failure(["clone", "notes", "notes-pr-1"])).toMatch(/has no backup[^]*tri backup enable/);
    await ok(["backup", "enable", repository, "--schedule", "none"]);
    expect(await failure(["clone", "notes", "default"])).toContain("the name default is in use");
  }, 120_000);

  it("gives a tenant a preview with the file of a pull request, and folders of its own", async () => {
    const changed = write("preview/compose.yaml", file("ports: ['8095:8080']"));
    const printed = await ok(["clone", "notes", "notes-pr-1", "-f", changed, ...tenant]);
    expect(printed).toMatch(/http:\/\/notes-pr-1\.notes\.localhost/);
    expect(printed).not.toContain(":8095");
    expect(await sh("notes-pr-1", "echo second >>/data/rows; echo $WORD; cat /data/rows")).toBe(
      "secret\nfirst\nsecond\n",
    );
    expect(readFileSync(join(work, "data/rows"), "utf8")).toBe("first\n");
    expect(await sh("notes-pr-1", "cat /etc/app.conf; echo $TRI_HOST")).toBe("setting\nnotes-pr-1.notes.localhost\n");
    expect((await getJson("cronjob", "nightly", "-n", "notes-pr-1")).spec.suspend).toBe(true);
    await ok(["clone", "notes", "notes-pr-1", "-f", changed, ...tenant]);
    expect(await sh("notes-pr-1", "cat /data/rows")).toBe("first\nsecond\n");
  }, 180_000);

  it("stays isolated when an administrator applies the project's own file", async () => {
    const apply = ["apply", "-p", "notes-pr-1", "-f", join(work, "compose.yaml")];
    expect(await failure(apply)).toContain("tri clone notes notes-pr-1");
    await ok(["clone", "notes", "notes-pr-1"]);
    await ok(apply);
    await sh("notes-pr-1", "echo third >>/data/rows; ! touch /fixed/other");
    expect(readFileSync(join(work, "data/rows"), "utf8")).toBe("first\n");
    const open = write("open.yaml", file("cap_add: [SYS_NICE]"));
    const { stderr, stdout } = await exits(0, ["apply", "-p", "notes-pr-1", "-f", open]);
    expect(stdout + stderr).toContain("service app runs without the capability SYS_NICE");
    await ok(["down", "-p", "notes-pr-1", ...tenant]);
    await gone("notes-pr-1");
    expect(readFileSync(join(work, "fixed/text"), "utf8")).toBe("fixed\n");
  }, 180_000);

  it("fails a verification whose check fails", async () => {
    await sh("notes", "mv /data/rows /data/other");
    await ok(["volume", "backup", "app:/data", "-n", "notes"]);
    expect(await failure(["backup", "verify", ...tenant])).toMatch(/the check of app failed[^]*No such file/);
  }, 120_000);
});

describe("the example blog", () => {
  const NS = "journal";
  const PSQL = ["/usr/lib/postgresql/15/bin/psql", "-h", "/run/postgresql", "-U", "postgres", "-d", "blog", "-Atc"];
  const inDatabase = (project: string, ...command: string[]) =>
    kubectl("exec", "-n", project, "postgres-0", "--", ...command);
  const urlIn = (printed: string): string => /^http:\/\/127\.0\.0\.1:\d+\//m.exec(printed)![0];
  const mails = (): Promise<string> => kubectl("logs", "-n", NS, "deployment/mail");
  let url = "";

  async function post(site: string, title: string): Promise<void> {
    const body = JSON.stringify({ title, author: "Ada", body: "Text" });
    const headers = { "content-type": "application/json" };
    expect((await fetch(`${site}api/articles`, { method: "POST", headers, body })).status).toBe(201);
  }

  /** Saves the database's volume while `path` has another name. */
  async function backUpWithout(path: string): Promise<void> {
    await inDatabase(NS, "mv", path, `${path}.away`);
    await ok(["volume", "backup", "data", "-n", NS]).finally(() => inDatabase(NS, "mv", `${path}.away`, path));
  }

  beforeAll(async () => {
    const { nodes } = await ensureCluster();
    const override = `
services:
  frontend: { ports: !override ["8094:8080"], deploy: { replicas: 1 } }
  backend: { x-trireme: { autoscale: !reset null } }
  mail: { ports: ["12525:2525"] }
  worker: { environment: { SMTP_HOST: ${nodes[0]!.address}, SMTP_PORT: "12525" } }
  postgres: { x-trireme: { backup: { before: !reset null, after: !reset null } } }
`;
    const files = ["-f", "deploy/examples/blog/compose.yaml", "-f", write("override.yaml", override)];
    url = urlIn((await ok(["apply", "-p", NS, ...files, "--run-images-ts"])).replace(/^.*:12525.*$/m, ""));
    await post(url, "Saved post");
    await eventually("the mail arrives", async () => expect(await mails()).toContain("Saved post"));
    await ok(["backup", "enable", "--schedule", "none"]);
  }, 400_000);
  afterAll(() => leaveNamespace(NS));

  it("has a copy with its posts, which sends no mail and is gone after its time", async () => {
    const copy = urlIn(await ok(["clone", NS, "journal-test"]));
    expect(await fetchText(`${copy}api/articles`)).toContain("Saved post");
    await post(copy, "Post of the copy");
    await post(url, "Later post");
    await eventually("the later mail arrives", async () => expect(await mails()).toContain("Later post"));
    await within(60_000, "the copy fails to send", async () => {
      expect(await kubectl("logs", "-n", "journal-test", "deployment/worker")).toMatch(/timeout/i);
    });
    expect(await mails()).not.toContain("Post of the copy");
    expect(await inDatabase(NS, ...PSQL, "select title from articles order by id")).toBe("Saved post\nLater post\n");
    const { items } = await getJson("pv");
    const folders = items.flatMap(({ spec }: Any) =>
      spec.claimRef?.namespace === "journal-test" ? spec.local.path : [],
    );
    expect(folders).toHaveLength(2);
    await ok(["clone", NS, "journal-test", "--ttl", "10s"]);
    await gone("journal-test", folders);
  }, 300_000);

  it("passes a verification, which status reports", async () => {
    expect(await ok(["backup", "verify", NS])).toMatch(/journal: restored successfully just now, in \d+ s/);
    expect((await tri(["status"])).stdout).toContain("backups of journal: restored successfully");
    await gone("journal-verify");
  }, 240_000);

  it("does not pass it if the database does not start", async () => {
    await backUpWithout("/var/lib/postgresql/data/cluster/pg_hba.conf");
    expect(await failure(["backup", "verify", NS])).toMatch(/postgres did not start[^]*pg_hba\.conf/);
  }, 300_000);

  it("fails it if the database starts empty", async () => {
    await backUpWithout("/var/lib/postgresql/data/cluster");
    expect(await failure(["backup", "verify", NS])).toContain("postgres found no database in the backup");
  }, 300_000);

  it("fails it for a damaged snapshot", async () => {
    const { uid } = (await getJson("namespace", NS)).metadata;
    const packs = globSync(`/var/lib/trireme/${CLUSTER}/hosts/*/repositories/${NS}/data/${uid}/data/*/*`);
    const largest = packs.toSorted((a, b) => statSync(b).size - statSync(a).size)[0]!;
    writeFileSync(largest, Buffer.alloc(statSync(largest).size));
    expect(await failure(["backup", "verify", NS])).toContain("volume data was not restored");
    expect(await triOk("backup", "status")).toContain("backups of journal: failed to restore");
    await gone("journal-verify");
  }, 240_000);
});
