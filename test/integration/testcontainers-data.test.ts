/**
 * Goal: a user of the test kit can test data, and a half-broken site fails. Method: one cluster whose hosts have disks,
 * in a private Docker engine. The tests build on each other.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BUSYBOX_IMAGE, isPrimary } from "@trireme/contracts";
import { type Application, PODS, type StartedTriremeContainer, TriremeContainer } from "@trireme/testcontainers";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Docker, startDocker } from "../containers/docker.ts";
import { ROOT } from "../e2e/cluster.ts";
import { buildPostgresImages } from "../e2e/postgres/build.ts";
import { must, within } from "../e2e/process.ts";

const PATIENT = { timeoutMs: 300_000 };
const SLOW = 900_000;
const SITE = `name: site
services:
  web:
    image: "${BUSYBOX_IMAGE}"
    command: [sh, -c, "mkdir -p /www; echo hello >/www/index.html; exec httpd -f -h /www"]
    ports: ["8080:80"]
    deploy: { replicas: 2 }
  notes: { image: "${BUSYBOX_IMAGE}", command: [sleep, "3600"], volumes: ["notes:/notes"] }
volumes: { notes: {} }
`;
const SHOP = `name: shop
services:
  db:
    image: postgres:15
    command: postgres -c shared_buffers=16MB
    environment: { POSTGRES_USER: app, POSTGRES_PASSWORD: secret }
    volumes: ["data:/var/lib/postgresql/data"]
    x-trireme: { standbys: 2 }
volumes: { data: {} }
`;

const dir = mkdtempSync(join(tmpdir(), "trireme-kit-"));
let docker: Docker, cluster: StartedTriremeContainer, site: Application, postgresImages: string;

function deploy(text: string): Promise<Application> {
  writeFileSync(join(dir, "compose.yaml"), text);
  return cluster.deploy(join(dir, "compose.yaml"), PATIENT);
}

/** Runs a script in a pod of a service, on any node but `except`. */
async function inPod({ namespace }: Application, service: string, script: string, except?: string): Promise<string> {
  const { items } = await cluster.getClient().resource(PODS, namespace).list();
  const pod = items.find(({ metadata, spec }) => metadata.name.startsWith(service) && spec.nodeName !== except)!;
  const command = ["tri", "exec", "-n", namespace, pod.metadata.name, "--", "sh", "-ec", script];
  const { exitCode, stdout, stderr } = await cluster.exec(command);
  if (exitCode !== 0) throw new Error(`${script}: ${stderr}`);
  return stdout;
}

beforeAll(async () => {
  // A checkout builds Patroni's kit only on demand.
  await must(process.execPath, [join(ROOT, "deploy/patroni/build.ts")], PATIENT);
  postgresImages = await buildPostgresImages();
  docker = await startDocker();
  Object.assign(process.env, docker.env);
  const logs = join(ROOT, ".build/reports/testcontainers");
  cluster = await new TriremeContainer().withNodes(3).withDisks().withLogDirectory(logs).start();
  site = await deploy(SITE);
}, SLOW);
afterAll(async () => {
  await using _ = docker;
  await cluster?.stop();
  rmSync(dir, { recursive: true });
});

it("fails a site of which one pod returns errors", { timeout: SLOW }, async () => {
  const traffic = site.sendRequests("web");
  await site.waitUntilHealthy(PATIENT);
  await inPod(site, "web", "rm /www/index.html");
  await expect(site.waitUntilHealthy({ timeoutMs: 15_000 })).rejects.toThrow("requests to web fail: status 404");
  const { endedInOutage, longestOutageMs } = await traffic.stop();
  expect(endedInOutage).toBe(true);
  expect(longestOutageMs).toBeGreaterThan(10_000);
  await inPod(site, "web", "echo hello >/www/index.html");
  await site.waitUntilHealthy(PATIENT);
});

it("loses only what was not synced in a kill, also with a new loop device", { timeout: SLOW }, async () => {
  const node = await site.nodeOf("notes");
  await cluster.exec(["sh", "-c", "rm /dev/loop[0-9]*"]);
  await inPod(site, "notes", "cd /notes; echo synced >first; sync -f first; echo unsynced >second");
  await cluster.kill(node);
  await cluster.start(node);
  await site.waitUntilHealthy(PATIENT);
  expect(await inPod(site, "notes", "cat /notes/*")).toBe("synced\n");
});

it("runs standbys, which keep a row when the node of the primary dies", { timeout: SLOW }, async () => {
  await cluster.loadImage(postgresImages);
  const shop = await deploy(SHOP);
  await shop.waitUntilHealthy(PATIENT);
  const node = await shop.nodeOf("db");
  const query = (sql: string): Promise<string> =>
    inPod(shop, "db", `psql 'host=db.shop user=app password=secret connect_timeout=5' -qAtc '${sql}'`, node);
  await query("create table orders as select 7 as id");
  const { items } = await cluster
    .getClient()
    .resource(PODS, "shop")
    .list({ fieldSelector: `spec.nodeName=${node}` });
  expect(items.some(isPrimary)).toBe(true);
  await cluster.kill(node);
  await within(PATIENT.timeoutMs, "a standby has taken over", () => query("update orders set id = id"));
  expect(await query("select id from orders")).toBe("7\n");
});

it("blocks writes during a stall, and removes a cluster whose disk is stalled", { timeout: SLOW }, async () => {
  const file = "/var/lib/trireme/local/hosts/server1/written";
  const write = () =>
    cluster.exec(["sh", "-c", `rm -f /tmp/done; (touch ${file} /tmp/done &) >/dev/null 2>&1; sleep 2`]);
  const isWritten = async (): Promise<boolean> => (await cluster.exec(["test", "-e", "/tmp/done"])).exitCode === 0;
  await cluster.stall("server1");
  await write();
  expect(await isWritten()).toBe(false);
  await cluster.heal("server1");
  await within(PATIENT.timeoutMs, "the write ends", async () => expect(await isWritten()).toBe(true));
  await cluster.stall("server1");
  await write();
  await cluster.stop();
  await within(PATIENT.timeoutMs, "the engine is empty", async () =>
    expect(await must("sh", ["-c", "docker ps -aq; docker volume ls -q"])).toBe(""),
  );
});
