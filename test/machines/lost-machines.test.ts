// Goal: the blog example returns with one command after the loss of its database's machine, and again after the loss of
// all machines. Method: three servers that are also nodes, installed from the release, and then two new machines.
import { readFileSync } from "node:fs";
import { builderOf } from "@trireme/cli";
import { CLUSTER_SAVED } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../e2e/cluster.ts";
import { must, within } from "../e2e/process.ts";
import { type Lab, type TestMachine, openLab, provideWireguard } from "./lab.ts";
import { install, releaseDir } from "./release.ts";

const BLOG = `${ROOT}/deploy/examples/blog`;
const REPOSITORY = "/srv/shared";
const LONG = { timeoutMs: 800_000 };
const MAX_LOSS_MS = 120_000;
const NOTES = `{services: {notes: {image: "trireme.local/hello:1", user: "0", volumes: ["./files:/files"]}}}`;

let lab: Lab;
let a: TestMachine, b: TestMachine, c: TestMachine;
let key: string;

const until = <T>(what: string, check: () => Promise<T>): Promise<T> => within(420_000, what, check);
const articles = ({ address }: TestMachine): string => `curl -fsS -m 20 http://${address}:8090/api/articles`;
const readNote = (machine: TestMachine): Promise<string> => machine.ok("tri exec notes -n notes -- cat /files/note");

/** Writes an article whose title is the time. */
async function post(machine: TestMachine): Promise<number> {
  const now = Date.now();
  const article = JSON.stringify({ title: `at ${now}`, author: "Ada", body: "Text." });
  await machine.ok(`${articles(machine)} -H 'content-type: application/json' -d '${article}'`);
  return now;
}

async function newestArticle(machine: TestMachine): Promise<number> {
  return Math.max(...((await machine.ok(articles(machine))).match(/(?<="at )\d+/g) ?? []).map(Number));
}

/** Runs a command, and prints its output and duration. */
async function shown(machine: TestMachine, command: string): Promise<string> {
  const started = performance.now();
  const output = await machine.ok(`${command} 2>&1`, LONG);
  process.stdout.write(`$ ${command}\n${output}(${Math.round((performance.now() - started) / 1000)} s)\n`);
  return output;
}

async function joinOptions(server: TestMachine, role: string): Promise<string> {
  const token = (await server.ok(`tri token create --role ${role}`)).trim();
  return `--join https://${server.address}:6443 --token ${token} --install`;
}

beforeAll(async () => {
  process.env.TRIREME_ROOT = ROOT;
  const [program, ...args] = builderOf(BLOG);
  await must(program!, args, LONG);
  const archive = `${args.at(-1)}/images.tar`;
  lab = await openLab("lost");
  [a, b, c] = await Promise.all([lab.container("a"), lab.container("b"), lab.container("c")]);
  await Promise.all([a, b, c].map(provideWireguard));
  await Promise.all([a, b, c].map(install));
  await a.ok("umask 077; cat >.ssh/id_ed25519", { input: readFileSync(lab.sshKey, "utf8") });
  await a.ok(`ssh-keyscan -t ed25519 ${a.address} ${b.address} ${c.address} >.ssh/known_hosts`);
  // The data and the images begin on the only machine, where a bind mount is a folder.
  const create = `tri cluster create --release ${await releaseDir()} root@${a.address}`;
  await a.ok(`${create} && tri image load ${archive} && cp -r ${BLOG} blog && tri apply -f blog --no-build`, LONG);
  await a.ok(`mkdir -p notes/files; echo '${NOTES}' >notes/compose.yaml; tri apply -f notes`);
  await a.ok("echo kept >notes/files/note");
  await shown(a, `${create} root@${b.address} root@${c.address} --backups`);
}, 1_800_000);
afterAll(() => lab?.close());

it("brings the blog back after the loss of its database's machine, from copies on the others", async () => {
  expect(await b.ok("tri status")).not.toContain("no backup");
  await a.ok("tri backup enable --every 1m", LONG);
  const start = Date.now();
  while ((await post(a)) < start + MAX_LOSS_MS) await a.ok("sleep 2");
  const lostAt = Date.now();
  await a.kill();
  const command = await until("the advice", async () => {
    const { stdout } = await b.run("tri why postgres -n blog");
    expect(stdout).toContain("tri node recover a");
    return /tri node recover.*/.exec(stdout)![0];
  });
  expect(await shown(b, `${command} --yes`)).toMatch(/^blog\/data +\w+ old +[bc]$/m);
  const lostMs = lostAt - (await newestArticle(b));
  process.stdout.write(`lost the articles of ${Math.round(lostMs / 1000)} s\n`);
  expect(lostMs).toBeLessThan(MAX_LOSS_MS);
  expect(await readNote(b)).toBe("kept\n");
});

it("neither uses nor deletes the data of the machine when it returns", async () => {
  const newest = await post(b);
  await a.boot();
  const advice = await until("the commands that join it again", async () => {
    const { stdout } = await a.run("tri doctor");
    expect(stdout).toContain("here: ");
    return stdout;
  });
  const token = (await b.ok("tri token create --role server")).trim();
  for (const [, command] of advice.matchAll(/here: (.*)/g)) await a.ok(command!.replace("TOKEN", token));
  await until("its data is set aside", async () => {
    expect(await a.ok("find /var/lib/trireme/host/local-path -path '*/cluster/PG_VERSION'")).toMatch(/aside/);
  });
  expect(await a.ok("cat notes/files/note; ps -eo comm= | grep -c ^postgres || true")).toBe("kept\n0\n");
  expect(await newestArticle(b)).toBe(newest);
});

it("saves the cluster's state without the server that has enabled it", async () => {
  key = /AGE-SECRET-KEY-\w+/.exec(await a.ok(`tri backup enable ${REPOSITORY}`, LONG))![0];
  await a.kill();
  const lostAt = Date.now();
  await until("a change", () => b.ok("echo value | tri secret set token -n blog"));
  await until("the state is saved", async () => {
    const { metadata } = JSON.parse(await b.ok("tri get configmap trireme-settings -n kube-system -o json"));
    expect(Date.parse(metadata.annotations[CLUSTER_SAVED])).toBeGreaterThan(lostAt);
  });
});

it("brings the blog back on a new machine, from the repository and the recovery key", async () => {
  const newest = await newestArticle(b);
  await Promise.all([b.kill(), c.kill()]);
  const [d, e] = await Promise.all([lab.container("d"), lab.container("e")]);
  await Promise.all([d, e].map(provideWireguard));
  await Promise.all([d, e].map(install));
  await d.ok(`apt-get install -y restic rclone rsync; echo ${key} >key`);
  const restore = `tri restore ${REPOSITORY} --recovery-key-file key`;
  expect(await d.ok(`! ${restore} 2>&1`, LONG)).toMatch(/do not respond.*lose all later writes[^]*not confirmed/);
  await shown(d, `${restore} --yes`);
  expect(await newestArticle(d)).toBe(newest);
  expect(await readNote(d)).toBe("kept\n");
  await post(d);
  // The store of a former server stops once it reaches that of the restored cluster.
  expect(await d.ok("nft list set ip trireme-perimeter store-peers")).toContain(c.address);
  await e.ok(`tri server --with-node --name b ${await joinOptions(d, "server")}`);
  await until("both are ready", async () =>
    expect((await d.ok("tri status --verbose")).match(/ Ready$/gm)).toHaveLength(4),
  );
});
