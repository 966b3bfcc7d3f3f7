/**
 * Goal: the cluster moves stateless pods without a failed request. Method: a dedicated cluster of three machines runs
 * services that need three seconds to listen. They receive requests while a lost machine returns, and
 * during a drain.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Node, type Pod, isPodReady } from "@trireme/api";
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ownCluster } from "../cluster.ts";
import { BUSYBOX_RATES, expectNoneFailed, startLoad, sumOf } from "../load.ts";
import { within } from "../process.ts";

const TIMEOUT = { timeout: 600_000 };
const PORTS = { web: 8_641, api: 8_642 };
const cwd = mkdtempSync(join(tmpdir(), "trireme-spread-"));
const tri = ownCluster("spread", { cwd });
let address = "";

const site = (port: number, replicas: number): object => ({
  image: BUSYBOX_IMAGE,
  command: ["sh", "-c", "echo ok >/tmp/index.html; sleep 3; exec httpd -f -p 8080 -h /tmp"],
  ports: [`${port}:8080`],
  stop_grace_period: "1s",
  deploy: { replicas },
});

/** Returns the node of each pod of a service that is not terminating, or `starting` if the pod is not ready. */
async function nodesOf(service: string): Promise<string[]> {
  const pods: Pod[] = JSON.parse(await tri(`get pods -n shop -l app.kubernetes.io/name=${service} -o json`)).items;
  return pods
    .filter(({ metadata }) => metadata.deletionTimestamp === undefined)
    .map((pod) => (isPodReady(pod) ? pod.spec.nodeName! : "starting"))
    .toSorted();
}

async function withoutFailure(port: number, work: () => Promise<unknown>): Promise<void> {
  const load = startLoad(`http://${address}:${port}/`, { ...BUSYBOX_RATES, fresh: 20 });
  await work();
  expectNoneFailed(sumOf([await load.stop()]), 100);
}

beforeAll(async () => {
  await tri("up --small --servers 3");
  const services = { web: site(PORTS.web, 3), api: site(PORTS.api, 1) };
  writeFileSync(join(cwd, "compose.yaml"), JSON.stringify({ name: "shop", services }));
  await tri("apply");
  const { status }: Node = JSON.parse(await tri("get node server1 -o json"));
  address = status!.addresses!.find(({ type }) => type === "InternalIP")!.address;
}, TIMEOUT.timeout);

afterAll(async () => {
  await tri("down --purge");
  rmSync(cwd, { recursive: true });
}, TIMEOUT.timeout);

it("moves a replica back to a machine that has returned", TIMEOUT, async () => {
  await tri("local kill server3");
  await within(120_000, "the replacement of the lost replica", async () => {
    expect((await nodesOf("web")).join()).toMatch(/^server1,server[12],server2$/);
  });
  await tri("local start server3");
  await withoutFailure(PORTS.web, () =>
    within(180_000, "one replica on each machine", async () => {
      expect(await nodesOf("web")).toEqual(["server1", "server2", "server3"]);
      expect(await tri("get pods -n shop")).not.toContain("Terminating");
    }),
  );
  expect(await tri("events -n shop")).toMatch(/Spreading.*on server[12], since server3 has fewer replicas/);
});

it("drains the machine of a service's only replica", TIMEOUT, async () => {
  const [node] = await nodesOf("api");
  await withoutFailure(PORTS.api, async () => {
    const output = await tri(`node drain ${node}`);
    expect(output).toMatch(/^pod\/api-\S+ handed over$/m);
    expect(output).not.toContain("NONE READY FOR");
  });
  expect(await nodesOf("api")).toEqual([expect.not.stringContaining(node!)]);
});
