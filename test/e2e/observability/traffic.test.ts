/**
 * Goal: the requests through an Ingress appear in the metrics and the records, and an autoscaler follows them. Method: a
 * compose project, and a counted number of requests through all nodes.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sleep } from "@trireme/base";
import { TRAFFIC_PATH, VOLUME_USAGE_PATH } from "@trireme/history";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { type Any, type NodeStatus, ensureCluster, getJson, kubectl, leaveNamespace, triOk } from "../cluster.ts";
import { eventually, within } from "../process.ts";

const NAME = "traffic";
const HOST = "traffic.example";
const COMPOSE = `
name: ${NAME}
services:
  web:
    image: trireme.local/hello:1
    x-trireme: { host: ${HOST}, port: 8080, https: false, autoscale: { max: 3, requests_per_second: 2 } }
  empty:
    image: trireme.local/hello:1
    scale: 0
    x-trireme: { host: ${HOST}/empty, port: 8080, https: false }
  db:
    image: trireme.local/hello:1
    entrypoint: [sh, -c, "dd if=/dev/urandom of=/data/file bs=1M count=3; exec /bin/hello"]
    volumes: [data:/data]
volumes: { data: {} }
`;

const dir = mkdtempSync(join(tmpdir(), "traffic-"));
let nodes: readonly NodeStatus[];

function send({ address }: NodeStatus, path: string, host = HOST): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    request({ host: address, path, headers: { host }, agent: false, signal: AbortSignal.timeout(10_000) })
      .on("response", (response) => resolve(response.resume().statusCode))
      .on("error", reject)
      .end();
  });
}

/** Returns the sum of a counter over all nodes. */
async function total(metric: string, service: string): Promise<number> {
  const pages = await Promise.all(
    nodes.map(({ name }) => kubectl("get", "--raw", `/api/v1/nodes/${name}/proxy/metrics`)),
  );
  const pattern = new RegExp(`^tri_ingress_${metric}_total{namespace="${NAME}",service="${service}"} (.+)$`, "m");
  return pages.reduce((sum, page) => sum + Number(pattern.exec(page)?.[1]), 0);
}

async function seriesOf(path: string, name: string): Promise<Any> {
  const { problems, series } = JSON.parse(await kubectl("get", "--raw", `${path}?namespace=${NAME}`));
  expect(problems).toEqual([]);
  return series.find((one: Any) => one.name === name);
}

const replicas = async (): Promise<number> => (await getJson("deployment", "web", "-n", NAME)).spec.replicas;

beforeAll(async () => {
  ({ nodes } = await ensureCluster());
  writeFileSync(join(dir, "compose.yaml"), COMPOSE);
  await triOk("apply", "-f", join(dir, "compose.yaml"));
  for (const node of nodes) await eventually("the node serves", async () => expect(await send(node, "/")).toBe(200));
  await eventually("the nodes count", async () => expect(await total("requests", "empty")).toBe(0));
});

afterAll(async () => {
  rmSync(dir, { recursive: true });
  await leaveNamespace(NAME);
});

it("counts each request and each error once", async () => {
  for (const node of nodes) for (let n = 0; n < 5; n++) expect(await send(node, "/empty")).toBe(503);
  await eventually("the counters have all requests", async () => {
    const counts = await Promise.all(["arrivals", "requests", "errors"].map((metric) => total(metric, "empty")));
    expect(counts).toEqual(counts.map(() => 5 * nodes.length));
  });
});

it("scales up with the requests, records them, and scales down without them", async () => {
  const eager = '{"spec":{"behavior":{"scaleDown":{"stabilizationWindowSeconds":0}}}}';
  await kubectl("patch", "hpa", "web", "-n", NAME, "--type=merge", "-p", eager);
  expect(await replicas()).toBe(1);
  const deadline = performance.now() + 90_000;
  for (let n = 0; (n % 20 > 0 || (await replicas()) < 3) && performance.now() < deadline; n++) {
    await Promise.all([send(nodes[n % nodes.length]!, "/"), sleep(50)]);
  }
  expect(await replicas()).toBe(3);
  expect(await total("latency_seconds", "web")).toBeGreaterThan(0);
  await within(90_000, "the autoscaler has scaled down", async () => expect(await replicas()).toBe(1));
  const web = await seriesOf(TRAFFIC_PATH, "web");
  const empty = await seriesOf(TRAFFIC_PATH, "empty");
  expect(Math.max(...web.requestsPerSecond)).toBeGreaterThan(2);
  expect(Math.max(...web.latencyMs)).toBeGreaterThan(0);
  expect(Math.max(...empty.errorsPerSecond)).toBeGreaterThan(0);
  expect(empty.errorsPerSecond).toEqual(empty.requestsPerSecond);
}, 240_000);

it("keeps the minimum of `tri scale` until the next release, and the replicas when autoscale returns", async () => {
  const file = join(dir, "compose.yaml");
  const range = async (): Promise<number[]> => {
    const { spec } = await getJson("hpa", "web", "-n", NAME);
    return [spec.minReplicas, spec.maxReplicas];
  };
  expect(await triOk("scale", "web=2", "-n", NAME)).toContain("web: scaled to at least 2, and with the load up to 3");
  await eventually("the idle service has grown", async () => expect(await replicas()).toBe(2));
  expect(await triOk("scale", "web=4", "-n", NAME)).toContain("web: scaled to 4, until the next `tri up`");
  expect(await range()).toEqual([4, 4]);
  await triOk("apply", "-f", file);
  expect(await range()).toEqual([1, 3]);
  writeFileSync(file, COMPOSE.replace(/, autoscale: .*?}/, "").replace("  web:\n", "  web:\n    scale: 2\n"));
  await triOk("apply", "-f", file);
  writeFileSync(file, COMPOSE);
  await triOk("apply", "-f", file);
  expect(await replicas()).toBe(2);
});

it("records the size of a volume", async () => {
  await within(150_000, "the volume is measured", async () => {
    expect(Math.round(Math.max(...(await seriesOf(VOLUME_USAGE_PATH, "data")).usedBytes) / 2 ** 20)).toBe(3);
  });
}, 180_000);

/** Releases a shop whose front page works, and whose orders get `status`. */
function releaseShop(name: string, status: string): Promise<unknown> {
  const order = String.raw`#!/bin/sh\nprintf "Status: ${status}\\r\\n\\r\\n"\n`;
  const script = `busybox mkdir -p /tmp/cgi-bin; cd /tmp; echo shop >index.html; printf '${order}' >cgi-bin/order
    busybox chmod +x cgi-bin/order; exec busybox httpd -f -p 8080`;
  const web = {
    image: "trireme.local/hello:1",
    entrypoint: ["sh", "-ec", script],
    stop_grace_period: "1s",
    "x-trireme": { host: `${name}.example`, port: 8080, https: false },
  };
  const file = join(dir, "compose.shop.yaml");
  writeFileSync(file, JSON.stringify({ name, services: { web }, "x-trireme": { rollback_on_errors: true } }));
  return triOk("apply", "-f", file);
}

it("rolls back a release that fails one path, names the path, and logs its requests", async () => {
  const name = "orders";
  const visit = (path: string) => send(nodes[0]!, path, `${name}.example`);
  const order = () => visit("/cgi-bin/order?card=secret");
  onTestFinished(() => leaveNamespace(name));
  await releaseShop(name, "200 OK");
  await eventually("the shop serves", async () => expect(await order()).toBe(200));
  /**
   * Sends up to 7.5 requests per second, of which a third are orders. Returns the status of the order. From about 10 per
   * second on, the errors could count as an overload, since the shop has hardly shown what it can serve.
   */
  const browse = async (): Promise<number | undefined> => {
    await Promise.all([visit("/"), visit("/"), sleep(400)]);
    return order();
  };
  for (let n = 0; n < 65; n++) await browse();
  await releaseShop(name, "500 Error");
  await eventually("orders fail", async () => expect(await order()).toBe(500));
  await expect.poll(browse, { interval: 1, timeout: 90_000 }).toBe(200);
  await eventually("the alert reports the rollback", async () => {
    expect(JSON.parse(await triOk("get", "healthreport", name, "-n", name, "-o", "json")).alerts).toMatchObject([
      {
        summary: "the last release of orders was rolled back",
        reason: expect.stringMatching(/release of revision 2.* at \/cgi-bin\/order$/),
      },
    ]);
  });
  expect(await triOk("logs", "web", "--since", "5m", "-n", name)).toMatch(
    /^web\.ingress +\| failed request: GET \/cgi-bin\/order 500 \d+ms$/m,
  );
  expect(await triOk("logs", "-c", "requests", "-n", name)).toContain("failed request: GET /cgi-bin/order");
}, 240_000);
