/**
 * Goal: planned interruptions raise no alert, the verdict is what a visitor gets, a dead node without backups has a fix,
 * and only the controller writes reports. Method: a site with a database. faults.test.ts has the other faults.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Alert, HealthReport } from "@trireme/api";
import { sleep } from "@trireme/base";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import {
  CLUSTER,
  cachedStatus,
  ensureCluster,
  getJson,
  kubectl,
  leaveNamespace,
  tri,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { fetchText } from "../http.ts";
import { eventually, must, run, within } from "../process.ts";

const NS = "health";
const HOST = "health.example.com";
const HOSTS = `/var/lib/trireme/${CLUSTER}/hosts`;
const dir = mkdtempSync(join(tmpdir(), "health-"));

function apply(version: number, hasHost = true) {
  const common = {
    image: "trireme.local/hello:1",
    restart: "always",
    stop_grace_period: "1s",
    environment: { version },
  };
  const serve = "echo page >/tmp/index.html; exec httpd -f -p 8080 -h /tmp";
  const web = { entrypoint: ["sh", "-c", serve], ports: ["18431:8080"], depends_on: ["db"] };
  const route = hasHost && { "x-trireme": { host: HOST, port: 8080 } };
  const healthcheck = { test: "test ! -e /tmp/unhealthy", interval: "1s", retries: 3 };
  const db = { entrypoint: ["sh", "-c", "exec sleep 9999"], volumes: ["data:/data"], healthcheck };
  const services = { web: { ...common, ...web, ...route }, db: { ...common, ...db } };
  const file = { name: NS, services, volumes: { data: {} } };
  writeFileSync(join(dir, "compose.yaml"), JSON.stringify(file));
  return tri(["apply", "-f", join(dir, "compose.yaml")]);
}

const report = async (namespace = NS): Promise<HealthReport> =>
  JSON.parse(await kubectl("get", "health", namespace, "-n", namespace, "-o", "json"));
const alerts = async (namespace = NS): Promise<Alert[]> => (await report(namespace)).alerts ?? [];
const typed = (fix: string | undefined): Promise<string> => triOk(...fix!.split(" ").slice(1));

/** Waits for the only alert of the project, which takes up to 150 s after an earlier test has restarted the leader. */
function onlyAlert(type: string): Promise<Alert> {
  return within(170_000, `an alert ${type}`, async () => {
    const found = await alerts();
    expect(found).toMatchObject([{ type }]);
    return found[0]!;
  });
}

function recovered(): Promise<void> {
  return eventually("it is healthy, without alerts", async () => {
    const { applications, alerts: left = [] } = await report();
    expect([applications?.map(({ state }) => state), left]).toEqual([["Healthy"], []]);
  });
}

/** Returns whether a visitor of the host name gets the page, for each node. */
async function visits(): Promise<boolean[]> {
  const visit = ({ address }: { address: string }) =>
    run("curl", ["-fks", "-m", "3", "--noproxy", "*", "--resolve", `${HOST}:443:${address}`, `https://${HOST}/`]);
  return (await Promise.all((await cachedStatus()).nodes.map(visit))).map(({ stdout }) => stdout === "page\n");
}

function signalProxy(node: string, signal: string): void {
  const { pid } = JSON.parse(readFileSync(`${HOSTS}/${node}/run/ingress.pid`, "utf8"));
  process.kill(-pid, signal);
}

beforeAll(async () => {
  await ensureCluster();
  expect(await apply(1)).toMatchObject({ code: 0 });
}, 300_000);

afterAll(async () => {
  await leaveNamespace(NS);
  rmSync(dir, { recursive: true });
});

it("a good release of the database, a stop and a start raise no alert", async () => {
  await recovered();
  expect(await apply(2)).toMatchObject({ code: 0 });
  await triOk("stop", "-n", NS, "web", "db");
  await eventually("it is stopped", async () =>
    expect(await kubectl("get", "health", "-n", NS)).toMatch(/Stopped +1 +0/),
  );
  await triOk("start", "-n", NS, "web", "db");
  // An alert outlasts its problem by ten seconds.
  expect(await alerts()).toEqual([]);
  await recovered();
}, 180_000);

it("a database that fails its healthcheck only degrades a site that answers", async () => {
  await kubectl("exec", "-n", NS, "db-0", "--", "touch", "/tmp/unhealthy");
  expect((await onlyAlert("ApplicationDegraded")).reason).toMatch(/^its database/);
  expect(await fetchText("http://127.0.0.1:18431/")).toContain("page");
  expect(await triOk("status")).toContain(`${NS} is degraded`);
  await kubectl("exec", "-n", NS, "db-0", "--", "rm", "/tmp/unhealthy");
  await recovered();
}, 240_000);

it("a restart of the ingress proxies raises no alert, and a site is down while they hang", async () => {
  const nodes = (await cachedStatus()).nodes.map(({ name }) => name);
  const signalAll = (signal: string): void => nodes.forEach((node) => signalProxy(node, signal));
  onTestFinished(() => signalAll("SIGCONT"));
  signalAll("SIGKILL");
  // Longer than the delay of the alert.
  await sleep(35_000);
  expect(await kubectl("get", "events", "-n", "kube-system")).not.toContain("ProxyFailing");
  expect([await visits(), await alerts()]).toEqual([nodes.map(() => true), []]);

  signalAll("SIGSTOP");
  const alert = await onlyAlert("ApplicationDown");
  expect(await visits()).toEqual(nodes.map(() => false));
  const { code, stdout } = await tri(["status"]);
  expect([code, stdout]).toEqual([1, expect.stringMatching(/is down since \S+ the ingress proxy of \S+ does not/)]);
  expect(alert.fix).toMatch(/`kill -KILL -PID`.* run\/ingress.pid/);
  signalAll("SIGKILL");
  await recovered();
  expect(await visits()).toEqual(nodes.map(() => true));
}, 300_000);

it("a site is down while the proxies reject its certificate", async () => {
  const create = (options: string) => must("openssl", `req -x509 -nodes ${options}`.split(" "), { cwd: dir });
  await create("-subj /CN=ca -out ca.crt -keyout ca.key");
  // Node loads a certificate that is signed with SHA-1, and haproxy does not.
  await create(`-subj /CN=${HOST} -sha1 -CA ca.crt -CAkey ca.key -out tls.crt -keyout tls.key`);
  await kubectl("create", "secret", "tls", `${HOST}-tls`, "-n", NS, `--cert=${dir}/tls.crt`, `--key=${dir}/tls.key`);
  const { fix, reason } = await onlyAlert("ApplicationDown");
  expect(reason).toMatch(/^the ingress proxy of \S+ rejects/);
  await eventually("no visitor is served", async () => expect(await visits()).not.toContain(true));
  expect((await tri(["status"])).code).toBe(1);
  const [, file, node] = /(\S+) in the data directory of (\S+)/.exec(fix!)!;
  expect(readFileSync(`${HOSTS}/${node}/${file}`, "utf8")).toContain("haproxy rejected ingresses");
  await kubectl("delete", "secret", `${HOST}-tls`, "-n", NS);
  await recovered();
}, 240_000);

it("up and status say that requests to a published port are not counted", async () => {
  const note = `failed requests to the published ports of ${NS}/web are not counted`;
  expect(await triOk("status")).not.toContain(`${NS}/web`);
  expect((await apply(2, false)).stderr).toContain(note);
  expect(await triOk("status")).toContain(`${NS}/web`);
}, 180_000);

it("a dead node without backups is the one cause of the site's outage", async () => {
  const { nodeName: node } = (await getJson("pod", "db-0", "-n", NS)).spec;
  await triOk("host", "kill", node);
  onTestFinished(async () => void (await triOk("host", "start", node)));
  const alert = await onlyAlert("ApplicationDown");
  expect(alert).toMatchObject({ reason: `its database was on ${node}`, cause: `node/${node}` });
  expect(await typed(alert.fix)).toContain(node);
  const cause = (await alerts("kube-system")).find(({ id }) => id === alert.cause);
  expect(await typed(cause!.fix)).toContain(`tri local start ${node}`);
  await triOk("host", "start", node);
  await recovered();
}, 240_000);

it("no role in its namespace may write a report, and down removes that namespace", async () => {
  await kubectl("create", "rolebinding", "owner", "-n", NS, "--clusterrole=cluster-admin", "--user=owner");
  for (const words of [["delete"], ["patch", "--type=merge", "-p", '{"applications":null}']]) {
    const { stderr } = await tryKubectl([...words, "healthreport", NS, "-n", NS, "--as=owner"]);
    expect(stderr).toContain("only the health controller writes it");
  }
  await kubectl("get", "componentstatus", "controller-manager", "--as=owner");
  expect(await triOk("history", "-n", NS)).not.toMatch(/healthreport/i);
  await kubectl("delete", "rolebinding", "owner", "-n", NS);
  await triOk("down", "-f", join(dir, "compose.yaml"), "--volumes");
  expect(await kubectl("get", "namespace", NS, "--ignore-not-found")).toBe("");
}, 180_000);
