/**
 * Goal: no guide harms a live site. Method: Docker serves a makers' file (live-site.ts), and a visitor outside of its
 * machine keeps a ledger. A reader follows the guides on a terminal. After each test the site serves, and has every
 * acknowledged write that no restore was meant to discard. The tests depend on each other.
 */
import { readFileSync } from "node:fs";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { ROOT } from "../e2e/cluster.ts";
import { type Reading, type Shell, expectAllTyped, followPage, outputOf } from "../e2e/page.ts";
import { eventually, run } from "../e2e/process.ts";
import { type Lab, type TestMachine, openLab } from "./lab.ts";
import { Ledger } from "./ledger.ts";
import { SLOW, laptopEnv, receiverOf, s3Of, serveWithDocker, terminalOf } from "./live-site.ts";
import { HOST } from "./reader.ts";
import { ARCH } from "./release.ts";

const RELEASE = `${ROOT}/.build/live-site-release`;
const KINDS = ["rows", "uploads"] as const;

let lab: Lab, server: TestMachine, spare: TestMachine;
let terminal: Shell, ledger: Ledger;
/** The machine that the visitor uses. */
let site: TestMachine;
let acmeDirectory: string, recoveryKey: string;
/** A write that precedes the last backup of the first cluster. */
let lastSaved: number;
/** The acknowledged writes that restores have discarded. */
const discarded = { rows: [] as number[], uploads: [] as number[] };

const sh = (script: string): Promise<string> => outputOf(terminal, script);
const edit = (from: string, to: string): Promise<string> =>
  sh(`grep -q '${from}' compose.yaml; sed -i 's|${from}|${to}|' compose.yaml`);
const visit = (port = 8000): Promise<string> =>
  eventually("the site", () => lab.ok(`curl -fsS -m 20 --noproxy '*' http://${site.address}:${port}`));
const serves = (version: number) => async () => expect(await visit()).toContain(`version ${version},`);
const hasRelease = (name: string) => async () => expect(await ledger.read("release")).toBe(name);
const dockerServices = (): Promise<string> => server.ok("docker ps --format '{{.Names}}' | sort");
const copyFromServer = (options = ""): Promise<string> => spare.ok(`rsync -a ${options} old:shop/ shop`);

/** A colleague's computer, or that of a CI job. It has a copy of the project's files, and none of its data. */
const laptop: Shell = (script) =>
  lab.run(`set -e; mkdir -p "$HOME/shop"; cd "$HOME/shop"\n${script}`, {
    ...SLOW,
    env: { ...laptopEnv(lab), HOME: `${lab.dir}/laptop`, npm_config_offline: "true" },
  });

/** Follows a guide on the server's terminal, with the lab's stand-ins for providers. Returns the output. */
async function follow(guide: string, reading: Reading = {}, shell = terminal): Promise<string> {
  const replace = {
    "AWS_ACCESS_KEY_ID=... AWS_SECRET_ACCESS_KEY=...": "AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=key",
    "https://HOST/BUCKET": `${s3Of(lab)}/backups`,
    "https://hc-ping.com": `heartbeat+${receiverOf(lab)}`,
    "https://acme-v02.api.letsencrypt.org/directory": acmeDirectory,
    "--acme-email": `--acme-directory ${acmeDirectory} --acme-ca /root/issuer.pem --acme-email`,
    "tri logs -f": "until_ctrl_c tri logs -f",
    "tri port-forward": "until_ctrl_c tri port-forward",
    "shop.localhost": HOST,
    ...reading.replace,
  };
  let output = "";
  const recording: Shell = async (script, input) => {
    const done = await shell(script, input);
    output += done.stdout;
    return done;
  };
  await followPage(`docs/guides/${guide}.md`, recording, { ...reading, replace });
  return output;
}

/** Checks that a restore has discarded the write `after` its backup, and none up to the write `before` its backup. */
async function expectRestored(before: number, after?: number): Promise<void> {
  for (const kind of KINDS) {
    const missing = await ledger.missing(kind);
    expect(missing.filter((number) => number <= before)).toEqual(discarded[kind]);
    if (after !== undefined) expect(missing).toContain(after);
    discarded[kind] = missing;
  }
}

async function runningRevision(): Promise<string> {
  return /revision (\d+)/.exec(await sh("tri up"))![1]!;
}

beforeAll(async () => {
  lab = await openLab("live-site");
  [server, spare] = await Promise.all([lab.container("old"), lab.container("new")]);
  acmeDirectory = await serveWithDocker(lab, server, spare);
  site = server;
  terminal = terminalOf(lab, server);
  const curl = "curl -fsS -m 20 --noproxy '*'";
  ledger = new Ledger(lab, (query) => `${curl} 'http://${site.address}:8000/cgi-bin/extensions/ledger?${query}'`);
  await ledger.nextWrite();
});

afterEach(async () => {
  for (const kind of KINDS) expect(await ledger.missing(kind), kind).toEqual(discarded[kind]);
  process.stdout.write(`${ledger.summary()}\n`);
});

afterAll(async () => {
  await ledger?.stop();
  await lab?.close();
});

it("installs Trireme, and creates a cluster while Docker serves", async () => {
  const inCheckout: Shell = (script) => run("sh", ["-ec", script], { ...SLOW, cwd: ROOT, env: laptopEnv(lab) });
  const replace = { ".build/release": RELEASE, "--arch amd64": `--arch amd64 --out ${RELEASE}`, amd64: ARCH };
  await follow("one-machine", { only: ["Install Trireme"], replace }, inCheckout);
  await follow("from-compose", { only: ["Create a cluster beside Docker"] });
  expect(await dockerServices()).toBe("shop-db-1\nshop-web-1\n");
});

it("moves the project in", async () => {
  expect(await follow("from-compose", { only: ["Bring your data along"] })).toContain("has migrated the database");
  expect(await dockerServices()).toBe("");
});

it("turns backups on, and verifies one", async () => {
  const enabled = await follow("backups", { only: ["Turn backups on"] });
  recoveryKey = /AGE-SECRET-KEY-\w+/.exec(enabled)![0];
  await follow("backups", { only: ["Verify a backup"] });
});

it("restores a backup, also that of the code in a mounted folder", async () => {
  const before = await ledger.nextWrite();
  await follow("backups", { only: ["Back up now"] });
  const replace = { "--at 6h": "--at 1s" };
  expect(await follow("backups", { only: ["Read from an earlier backup"], replace })).toMatch(/rows: [1-9]/);
  const after = await ledger.nextWrite();
  await sh("touch extensions/newer");
  await follow("backups", { only: ["Restore a project"] });
  await expectRestored(before, after);
  expect(await sh("ls extensions")).toBe("ledger\n");
});

it("upgrades the application, and goes back with its data", async () => {
  await follow("upgrade-application", { only: ["Prepare"] });
  const before = await ledger.nextWrite();
  await follow("upgrade-application", { only: ["Upgrade"] });
  await serves(11)();
  expect(await ledger.missing("rows")).toEqual(discarded.rows);
  const after = await ledger.nextWrite();
  await follow("upgrade-application", { only: ["Go back"] });
  await serves(10)();
  await expectRestored(before, after);
});

it("returns from an upgrade that migrates and then fails", async () => {
  const replace = { "--to-revision 1": `--to-revision ${await runningRevision()}` };
  const before = await ledger.nextWrite();
  await follow("upgrade-application", { only: ["If the upgrade fails"], replace });
  await serves(10)();
  await expectRestored(before);
});

it("keeps the password in the cluster", async () => {
  await sh("echo key >server.key; echo old | tri secret set OLD_TOKEN");
  await follow("secrets");
  expect((await sh("tri secret list")).match(/\w+_\w+/g)).toEqual(["API_TOKEN", "DB_PASSWORD", "tls_key"]);
});

it("serves a host name, and forwards a port", async () => {
  await edit("    image: .*shop:10", '    x-trireme: { host: "${DOMAIN}", port: 8000 }\\n&');
  await sh(`echo DOMAIN=${HOST} >>.env`);
  await follow("one-machine", { only: ["Deploy your project"] });
  await follow("domains");
  const curl = `curl -fsS -m 20 --noproxy '*' --cacert ${lab.dir}/root.pem --resolve ${HOST}:443:${server.address}`;
  await eventually("a trusted certificate", () => lab.ok(`${curl} https://${HOST}`));
});

it("refuses staging on the folders of production, and runs it on its own", async () => {
  await edit("shop:10", "shop:${TAG:-10}");
  const settings = `COMPOSE_PROJECT_NAME=careless DOMAIN=careless.${HOST} DB_PASSWORD=x`;
  const careless = `sed '/ports:/d' compose.yaml >careless.yaml; ${settings} tri up -f careless.yaml`;
  expect(await outputOf(terminal, careless, "", 1)).toContain("data/database");
  await follow("staging", { only: ["Separate the folders and ports"] });
  await sh("tri up");
  const staysApart = async (): Promise<void> => {
    expect(await visit(8001)).toBe("version 11, orders: 0\n");
    await serves(10)();
  };
  const output = await follow("staging", {
    only: ["Start staging", "Work with staging", "Rehearse on the real data", "Remove them"],
    replace: { "TAG=4": "TAG=11" },
    after: { "Start staging": staysApart },
  });
  expect(output, "the page of the clone").toMatch(/version 11, orders: [1-9]/);
  // A second server on its folder would show once the database starts again.
  await sh("tri restart db");
});

it("rolls back", async () => {
  const first = await runningRevision();
  await edit("RELEASE: first", "RELEASE: second");
  await sh("tri up");
  await hasRelease("second")();
  await follow("undo", { only: ["Roll back a release"], replace: { "--to-revision 7": `--to-revision ${first}` } });
  await hasRelease("first")();
  const before = await ledger.nextWrite();
  await sh("tri backup now; tri up");
  const after = await ledger.nextWrite();
  await follow("undo", { only: ["Roll back the data too"] });
  await hasRelease("first")();
  await expectRestored(before, after);
  await edit("RELEASE: second", "RELEASE: first");
});

it("undoes a removal, and an earlier command", async () => {
  await sh("echo x | tri secret set mistake");
  const id = /^(\w+) .*mistake/m.exec(await sh("tri history"))![1]!;
  await sh("tri down --volumes");
  await follow("undo", { only: ["Undo a command"], replace: { "4711c": id } });
  expect(await sh("tri secret list")).not.toContain("mistake");
});

it("finds out why a release fails", async () => {
  await follow("troubleshooting", { only: ["# Find out what is wrong", "A service does not work"] });
  await edit("@db/shop", "@db/typo");
  expect(await follow("troubleshooting", { only: ["A release fails"] })).toContain('"typo" does not exist');
  await edit("@db/typo", "@db/shop");
  await follow("troubleshooting", { only: ["A machine does not work"] });
});

it("runs a schedule", async () => {
  const report = '{ image: "postgres:15", command: "expr 6 + 36", x-trireme: { schedule: "0 3 * * *" } }';
  await sh(`echo '  report: ${report}' >>compose.yaml`);
  expect(await follow("schedules")).toMatch(/^42$/m);
});

it("pushes an image, logs in to a registry, and pulls", async () => {
  await sh("docker tag registry.example.com/shop:10 shop:1");
  await follow("images");
  expect(await sh("tri image ls -p shop")).toContain("shop:1");
});

it("sends a message and heartbeats", async () => {
  await follow("alerts");
  const received = readFileSync(`${lab.dir}/received`, "utf8").split("\n");
  expect(received).toEqual(expect.arrayContaining(["/webhook", "/YOUR-CHECK"]));
});

it("deploys from CI, and as another user, without replacing the folders of the server", async () => {
  const fetch = (files: string): Promise<string> => outputOf(laptop, `scp -r 'root@${HOST}:shop/${files}' .`);
  await follow("ci", { only: ["Once"] });
  for (const files of ["compose.yaml", ".env", "extensions", "ci.kubeconfig"]) await fetch(files);
  await outputOf(laptop, `cp ${RELEASE}/trireme-[0-9]*.tgz .; sed -i 's/RELEASE: first/RELEASE: ci/' compose.yaml`);
  const job: Shell = (script) => laptop(`DEPLOY_KUBECONFIG=$(cat ci.kubeconfig)\n${script}`);
  await follow("ci", { only: ["The job"] }, job);
  await hasRelease("ci")();
  await follow("ci", { only: ["Replace the credentials"] });
  await outputOf(laptop, "! KUBECONFIG=ci.kubeconfig tri ps -p shop");

  await fetch("compose.yaml");
  const ofAlice: Shell = async (script) => {
    if (!script.includes("export KUBECONFIG")) return terminal(script);
    await fetch("alice.kubeconfig");
    return laptop(script);
  };
  await follow("users", {}, ofAlice);
  await hasRelease("first")();
  await outputOf(laptop, "! KUBECONFIG=alice.kubeconfig tri ps -p shop");
});

it("changes a setting, saves the state, and reboots without Docker's containers", async () => {
  await follow("maintenance");
  await server.reboot();
  await ledger.nextWrite();
  expect(await dockerServices()).toBe("");
});

it("does not start Docker after a refused export, and leaves", async () => {
  await sh("tri exec -T web sh -c 'echo cluster >/cache/writer'");
  lastSaved = await ledger.nextWrite();
  // The next test restores this state. The cluster would otherwise save a later one, in which the project has left.
  await sh("tri backup now; tri cluster backup; tri backup disable");
  const only = ["Leave again"];
  await expect(follow("from-compose", { only })).rejects.toThrow("--replace");
  expect(await dockerServices()).toBe("");
  await ledger.nextWrite();
  await follow("from-compose", { only, replace: { "--all": "--all --replace" } });
  expect(await server.ok("cd shop; docker compose exec -T web cat /cache/writer")).toBe("cluster\n");
});

it("restores the cluster on a new machine", async () => {
  await sh("tri uninstall --yes");
  const files = `${RELEASE}/install.sh ${RELEASE}/trireme_*.deb`;
  await outputOf(
    laptop,
    `scp ${files} root@${spare.address}:; ssh root@${spare.address} 'sh install.sh trireme_*.deb'`,
  );
  const shell = terminalOf(lab, spare);
  await outputOf(shell, "cat >key.txt", recoveryKey);
  // Since the guide to staging, the code is mounted with `:ro`.
  const replace = { "key.txt": "key.txt # exits with 1" };
  expect(await follow("backups", { only: ["After the loss of the cluster"], replace }, shell)).toContain("extensions");
  await copyFromServer("--exclude data --exclude uploads");
  await follow("backups", { only: ["Bind mounts on the new machine"] }, shell);
  const rows = await eventually("the restored site", () =>
    lab.ok(`curl -fsS -m 20 --noproxy '*' 'http://${spare.address}:8000/cgi-bin/extensions/ledger?rows'`),
  );
  const kept = ledger.acknowledged.filter((number) => number <= lastSaved && !discarded.rows.includes(number));
  expect(rows.split("\n").map(Number)).toEqual(expect.arrayContaining(kept));
  await outputOf(shell, "tri down --volumes -p shop");
});

it("moves the project from Docker to that machine", async () => {
  await spare.ok("apt-get install -y docker-cli", SLOW);
  await copyFromServer();
  await follow("from-compose", { only: ["Move to another machine"] }, terminalOf(lab, spare));
  expect(await dockerServices()).toBe("");
  site = spare;
});

it("has typed each block of the manual that names this file", expectAllTyped);
