/**
 * Goal: one command follows the loss of a node, and one that of the cluster. Method: a dedicated cluster with a project
 * that has two volumes, a folder and a loaded image. The commands that notices, `why` and errors advise are executed.
 */
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CLUSTER_SAVED } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { CLUSTER, ROOT } from "../cluster.ts";
import { type Finished, must, run, within } from "../process.ts";

const NAME = `${CLUSTER.slice(0, 12)}-lost`;
const HOSTS = `/var/lib/trireme/${NAME}/hosts`;
const WAIT_MS = 900_000;
const work = mkdtempSync(join(tmpdir(), `trireme-${NAME}-`));
const RESTORE = "tri restore repository --recovery-key-file key";

/** The image shares no blob with the built-in ones, which every new node has. */
const LOAD_IMAGE = `mkdir -p image/bin; cd image; cp "$(command -v busybox)" bin
  for name in cat sh sleep tee; do ln -s busybox bin/$name; done; tar cf layer.tar bin
  printf '{"architecture": "%s", "os": "linux", "config": {"Cmd": ["/bin/sleep", "1d"]},
    "rootfs": {"type": "layers", "diff_ids": ["sha256:%.64s"]}}' \\
    ${process.arch === "x64" ? "amd64" : process.arch} "$(sha256sum <layer.tar)" >config.json
  echo '[{"Config": "config.json", "RepoTags": ["own:1"], "Layers": ["layer.tar"]}]' >manifest.json
  tar cf ../own.tar *.json layer.tar; tri image load ../own.tar --cluster ${NAME}`;

function sh(script: string): Promise<Finished> {
  const env = { TRIREME_CLUSTER: NAME, PATH: `${ROOT}:${process.env["PATH"]}` };
  return run("sh", ["-ec", script], { cwd: work, env, timeoutMs: WAIT_MS });
}

async function exits(code: number, script: string): Promise<string> {
  const done = await sh(script);
  expect(done.code, `${script}\n${done.stdout}\n${done.stderr}`).toBe(code);
  return done.stdout + done.stderr;
}

const ok = (script: string): Promise<string> => exits(0, script);
const until = <T>(what: string, check: () => Promise<T> | T): Promise<T> => within(WAIT_MS / 2, what, check);
const ctr = (node: string, ...args: string[]): Promise<string> =>
  must("ctr", ["-a", `${HOSTS}/${node}/containerd/containerd.sock`, "-n", "k8s.io", "images", ...args]);
const write = (text: string): Promise<string> =>
  ok(`tri exec db -n shop -- sh -c 'echo ${text} | tee /data/row /log/row /files/row'`);
const read = (): Promise<string> => ok("tri exec db -n shop -- cat /data/row /log/row /files/row");

function advised(output: string, start: string): string {
  expect(output).toContain(start);
  return /^[^`\n]*/.exec(output.slice(output.indexOf(start)))![0];
}

function apply(name: string, volumes: string): Promise<string> {
  mkdirSync(join(work, name, "files"), { recursive: true });
  const db = `{image: "own:1", stop_grace_period: 0s, volumes: [${volumes}]}`;
  writeFileSync(join(work, name, "compose.yaml"), `{services: {db: ${db}}, volumes: {data: {}, log: {}}}`);
  return ok(`tri apply -f ${name}`);
}

beforeAll(async () => {
  await ok("mkdir repository; tri up --servers 1 --nodes 1");
  await ok(LOAD_IMAGE);
}, WAIT_MS);

afterAll(async () => {
  await ok("tri down --purge");
  rmSync(work, { recursive: true });
});

it("names data without a backup, and the command that makes one", { timeout: WAIT_MS }, async () => {
  const applied = await apply("shop", '"data:/data", "log:/log", "./files:/files"');
  expect(applied).toMatch(/warning: volumes shop\/data, .* have no backup/);
  await write("first");
  const enabled = await ok(`${advised(await ok("tri status"), "tri backup enable")} repository --schedule none`);
  writeFileSync(join(work, "key"), /AGE-SECRET-KEY-\w+/.exec(enabled)![0]);
  expect(await ok("tri cluster backup; tri status; tri backup status")).not.toMatch(/(no|late) backup/);
  expect(await apply("late", '"data:/data"')).toContain("volume late/data has no backup");
});

it("recovers from the loss of a node, except for a volume without a copy", { timeout: WAIT_MS }, async () => {
  await ok("tri up --nodes 2");
  await until("the later node has the image", async () => expect(await ctr("node2", "ls", "-q")).toContain("/own:1-"));
  expect(await exits(1, "tri node recover node1 --yes")).toContain("is ready");
  await write("second");
  await ok(`tri host kill node1; rm -r ${HOSTS}/node1/local-path`);
  const command = await until("the advice", async () => {
    const { stdout } = await sh("tri why db -n shop");
    expect(stdout).toContain("late/data");
    return advised(stdout, "tri node recover");
  });
  expect(await exits(2, command)).toMatch(/shop\/log +\w+ old +node2[^]*late\/data +none[^]*not confirmed/);
  await ok("tri get node node1");

  await ok(`${command} --yes >output & until grep -q '^volume .*: ' output; do kill -0 $!; sleep 0.1; done; kill $!`);
  await ok(advised(await exits(1, `${command} --yes`), "tri delete volume"));
  await ok(advised(await ok("tri apply -f late"), "tri backup now"));
  await ok(`${command} --yes`);
  // The folder has outlasted the node, and keeps its newer data.
  expect(await read()).toBe("first\nfirst\nsecond\n");
});

it("keeps the newer data of a node that outlasts the servers", { timeout: WAIT_MS }, async () => {
  await write("third");
  const changedAt = Date.now();
  await ok("tri volume backup data -n shop; echo value | tri secret set token -n shop");
  await until("the state is saved without a command", async () => {
    const { metadata } = JSON.parse(await ok("tri get configmap trireme-settings -n kube-system -o json"));
    expect(Date.parse(metadata.annotations[CLUSTER_SAVED])).toBeGreaterThan(changedAt);
  });
  await write("fourth");
  await ok(`tri host kill server1; rm -r ${HOSTS}/server1/store`);
  const restore = advised(await exits(6, "tri up"), "tri cluster restore");
  await ok(restore.replace("BACKUP", "repository").replace("KEY", "key"));
  expect(await read()).toBe("fourth\n".repeat(3));
});

it("brings a deleted cluster back from the repository and the recovery key", { timeout: WAIT_MS }, async () => {
  await ok("tri down --purge; rm -r shop/files; mv repository/volumes away");
  await exits(1, RESTORE);
  expect(await ok("tri get pods -n shop")).not.toContain("Running");
  expect(readdirSync(join(work, "shop"))).not.toContain("files");
  await ok(`mv -T away repository/volumes; ${RESTORE}`);
  expect(await read()).toBe("third\n".repeat(3));
  expect(readFileSync(join(work, "shop/files/row"), "utf8")).toBe("third\n");
});
