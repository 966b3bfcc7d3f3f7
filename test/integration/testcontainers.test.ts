/**
 * Goal: each method of TriremeContainer does what its README says. Method: one cluster in a private Docker engine. The
 * tests build on each other. test/machines/testcontainers.test.ts covers the installation and the cleanup.
 */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Application, PODS, type StartedTriremeContainer, TriremeContainer } from "@trireme/testcontainers";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { type Docker, startDocker } from "../containers/docker.ts";
import { ROOT } from "../e2e/cluster.ts";
import { must, within } from "../e2e/process.ts";

const PATIENT = { timeoutMs: 180_000 };
const BRIEF = { recoveryMs: 500 };
const FILES = {
  Dockerfile: `FROM scratch
COPY busybox /bin/busybox
RUN ["/bin/busybox", "--install", "-s", "/bin"]
CMD ["sh", "-c", "mkdir -p /www; echo $TEXT >/www/index.html; exec httpd -f -h /www"]
`,
  "compose.yaml": `name: shop
services:
  web: { build: ., ports: ["8080:80"], environment: { TEXT: "\${TEXT}" } }
  blog: { image: "only-here:1", x-trireme: { host: blog.localhost, port: 80 } }
`,
  "data.yaml": `services: { db: { image: "only-here:1", ports: ["8081:80"], volumes: ["./data:/www"] } }`,
  "broken.yaml": `services: { web: { image: "only-here:1", command: [sh, -c, "echo no database; exit 3"] } }`,
  "data/seed": "seed",
};
const MANIFEST = `apiVersion: apps/v1
kind: Deployment
metadata: { name: hello }
spec:
  selector: { matchLabels: { app: hello } }
  template:
    metadata: { labels: { app: hello } }
    spec: { containers: [{ name: hello, image: "trireme.local/hello:1" }] }
`;

const dir = mkdtempSync(join(tmpdir(), "trireme-kit-"));
let docker: Docker, cluster: StartedTriremeContainer, shop: Application;

beforeAll(async () => {
  docker = await startDocker();
  Object.assign(process.env, docker.env);
  mkdirSync(join(dir, "data"));
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(dir, name), text);
  copyFileSync("/bin/busybox", join(dir, "busybox"));
  await must("docker", ["build", "--tag=only-here:1", dir]);
  const logs = join(ROOT, ".build/reports/testcontainers");
  cluster = await new TriremeContainer().withServers(3).withNodes(2).withLogDirectory(logs).start();
});
afterAll(async () => {
  await using _ = docker;
  await cluster?.stop();
  rmSync(dir, { recursive: true });
});

it("deploys with variables, builds and images of the engine, and serves while the test blocks", async () => {
  shop = await cluster.deploy(join(dir, "compose.yaml"), { variables: { TEXT: "hello" } });
  const traffic = shop.sendRequests("blog", BRIEF);
  await shop.waitUntilHealthy(PATIENT);
  expect(await traffic.stop()).toMatchObject({ endedInOutage: false });
  expect(execFileSync("curl", ["-fsS", "-m20", await shop.getUrl("web")], { encoding: "utf8" })).toBe("hello\n");
});

it("rejects with the cause of a failed release, an unknown name or a missing port", async () => {
  await expect(cluster.deploy(join(dir, "broken.yaml"), { projectName: "broken" })).rejects.toThrow("no database");
  await expect(cluster.kill("node9")).rejects.toThrow('no host "node9"');
  await expect(cluster.stall("node1")).rejects.toThrow("withDisks()");
  await expect(shop.nodeOf("wbe")).rejects.toThrow("it has blog, web");
  const applied = await cluster.apply(MANIFEST);
  expect(cluster.nodes).toContain(await applied.nodeOf("hello"));
  await expect(applied.sendRequests("hello").stop()).rejects.toThrow("publishes no HTTP port");
});

it("has a configuration with which Prometheus scrapes all hosts", async () => {
  writeFileSync(join(dir, "prometheus.yml"), await cluster.getScrapeConfig());
  const address = "127.71.0.1:9090";
  const command = [
    "--pdeathsig",
    "KILL",
    "prometheus",
    `--web.listen-address=${address}`,
    "--config.file=prometheus.yml",
  ];
  const prometheus = spawn("setpriv", command, { cwd: dir, stdio: "ignore" });
  onTestFinished(async () => void (prometheus.kill("SIGKILL") && (await once(prometheus, "exit"))));
  await within(PATIENT.timeoutMs, "all targets are up", async () => {
    const response = await fetch(`http://${address}/api/v1/targets`);
    const { data } = (await response.json()) as { data: { activeTargets: { health: string; scrapeUrl: string }[] } };
    expect(data.activeTargets.filter(({ health }) => health !== "up")).toEqual([]);
    expect(new Set(data.activeTargets.map(({ scrapeUrl }) => new URL(scrapeUrl).hostname)).size).toBe(5);
  });
});

it.each([
  ["freeze", "thaw"],
  ["partition", "heal"],
] as const)("moves a service after %s, and uses the node again after %s", async (fault, end) => {
  const traffic = shop.sendRequests("web", BRIEF);
  const node = await shop.nodeOf("web");
  await cluster[fault](node);
  await shop.waitUntilHealthy(PATIENT);
  expect(await shop.nodeOf("web")).not.toBe(node);
  const report = await traffic.stop();
  expect(report.endedInOutage).toBe(false);
  expect(report.longestOutageMs).toBeGreaterThan(1_000);
  await cluster[end](node);
});

it("copies a bind mount, and waits for the boot of its node although the leader is dead", async () => {
  const data = await cluster.deploy(join(dir, "data.yaml"), { projectName: "data" });
  const node = await data.nodeOf("db");
  const leader = await cluster.leader();
  await cluster.kill(node, leader);
  await cluster.start(node);
  await data.waitUntilHealthy(PATIENT);
  const { items } = await cluster.getClient().resource(PODS, "data").list();
  expect(
    items.find(({ metadata }) => metadata.name.startsWith("db"))?.status?.containerStatuses?.[0]?.restartCount,
  ).toBe(1);
  await within(PATIENT.timeoutMs, "it serves", async () =>
    expect(await (await fetch(`${await data.getUrl("db")}seed`)).text()).toBe("seed"),
  );
  expect(readdirSync(join(dir, "data"))).toEqual(["seed"]);
  expect(await cluster.leader()).not.toBe(leader);
});

it("leaves no container after a failed start, nor after the death of its session", async () => {
  await expect(new TriremeContainer().withServers(9).withLogDirectory(dir).start()).rejects.toThrow("from 1 to 7");
  const session = await must("pgrep", ["-P", String(process.pid), "-f", "docker.mjs session"]);
  process.kill(Number(session), "SIGKILL");
  await within(PATIENT.timeoutMs, "the engine is empty", async () =>
    expect(await must("sh", ["-c", "docker ps -aq; docker volume ls -q"])).toBe(""),
  );
});
