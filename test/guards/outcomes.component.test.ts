/** Goal: a command exits with 0 only if it has done its job, and refuses before it changes anything. */
import { mkdirSync, utimesSync, writeFileSync } from "node:fs";
import {
  CONFIGMAPS,
  DEPLOYMENTS,
  type Deployment,
  type KubeObject,
  NODES,
  PERSISTENTVOLUMECLAIMS,
  PODS,
  type Pod,
} from "@trireme/api";
import { LOCAL_PATH_ROOT } from "@trireme/contracts";
import { afterAll, beforeEach, expect, it, onTestFinished } from "vitest";
import { run, startCluster } from "./cluster.ts";

const { client, enter, stop } = await startCluster();
afterAll(stop);

let count = 0;
let name: string;
beforeEach(() => enter((name = `shop${++count}`)));

const pods = () => client.resource<Pod>(PODS, name);

function up(services: object, flags = ""): Promise<string> {
  writeFileSync("compose.yaml", JSON.stringify({ services }));
  return run(`tri apply ${flags}`.trim());
}

async function replicasOf(service: string): Promise<number | undefined> {
  return (await client.resource<Deployment>(DEPLOYMENTS, name).get(service)).spec.replicas;
}

/** Binds the pod of a service to a node without an agent, and marks it as the node controller does. */
async function loseNodeOf(service: string): Promise<void> {
  const { metadata } = (await pods().list({ labelSelector: `app.kubernetes.io/name=${service}` })).items[0]!;
  const binding = { apiVersion: "v1", kind: "Binding", metadata: { name: metadata.name }, target: { name: "node1" } };
  await client.raw("POST", `/api/v1/namespaces/${name}/pods/${metadata.name}/binding`, { body: binding });
  const status = { conditions: [{ type: "Ready", status: "False", reason: "NodeNotReady" }] };
  await pods().patch(metadata.name, { type: "merge", subresource: "status", body: { status } });
}

it("stop fails while a pod may still run on a lost node, and stops the other services", async () => {
  await up({ db: { image: "db" }, worker: { image: "worker", depends_on: ["db"] } });
  await loseNodeOf("worker");
  await expect(run("tri stop")).rejects.toThrow(/db: stopped[^]*worker may still run: node node1 is down/);
  expect([await replicasOf("db"), await replicasOf("worker")]).toEqual([0, 0]);
});

/** Until the test ends, the commands run on another machine than the node. */
async function leaveNode(): Promise<void> {
  const nodes = client.resource<KubeObject>(NODES);
  const setRoot = (root: unknown) =>
    nodes.patch("node1", { type: "merge", body: { metadata: { annotations: { [LOCAL_PATH_ROOT]: root } } } });
  const root = (await nodes.get("node1")).metadata.annotations![LOCAL_PATH_ROOT];
  await setRoot(null);
  onTestFinished(async () => void (await setRoot(root)));
}

it("up fails if a copied folder has changed, unless the file says that the cluster's files count", async () => {
  await leaveNode();
  const web = (image: string, keys = {}) => ({ web: { image, volumes: ["./src:/app"], ...keys } });
  // No agent runs that could make the first copy.
  await up(web("v1"));
  expect((await client.resource(PERSISTENTVOLUMECLAIMS, name).list()).items).toHaveLength(1);
  mkdirSync("src/.git", { recursive: true });
  writeFileSync("src/index.php", "1");
  await up(web("v1"));

  utimesSync("src/index.php", 0, 0);
  writeFileSync("src/.git/index", "of another checkout");
  await up(web("v2"));

  writeFileSync("src/index.php", "2");
  const refusal = /src has changed[^]*keep_files[^]*tri volume import web-app/;
  await expect(up(web("v3"))).rejects.toThrow(refusal);
  await expect(run("tri plan")).rejects.toThrow(refusal);
  expect((await pods().list()).items.map(({ spec }) => spec.containers[0]!.image)).not.toContain("v3");
  expect(await up(web("v3"), "--no-import")).toContain("warning: ./src has changed");
  expect(await up(web("v4", { "x-trireme": { keep_files: true } }))).not.toContain("has changed");
});

it("up fails on another machine if its configuration differs from the mounted one", async () => {
  const web = { image: "web", volumes: ["./conf:/etc/web:ro"] };
  mkdirSync("conf");
  writeFileSync("conf/a.conf", "1");
  await up({ web });
  await leaveNode();
  await up({ web });
  writeFileSync("conf/a.conf", "2");
  await expect(up({ web })).rejects.toThrow(/conf differs from the folder[^]*--switch-volumes web/);
  await up({ web: { ...web, "x-trireme": { keep_files: true } } });
});

it("start and up fail if the site of a stopped service does not respond", async () => {
  // A first release does not require a response.
  await up({
    web: { image: "silent", expose: [80], "x-trireme": { host: "silent.test" } },
    worker: { image: "worker" },
  });
  const failure = "web runs, but its site silent.test/ does not respond";
  await run("tri stop");
  await run("tri start worker");
  await expect(run("tri start --timeout 10s")).rejects.toThrow(failure);
  await run("tri stop web");
  await expect(run("tri apply --timeout 20s")).rejects.toThrow(failure);
}, 120_000);

it("start refuses a task that has ended", async () => {
  const depends_on = { migrate: { condition: "service_completed_successfully" } };
  await up({ migrate: { image: "task" }, web: { image: "web", depends_on } });
  await run("tri stop");
  await expect(run("tri start web migrate")).rejects.toThrow("tri run migrate");
  expect(await replicasOf("web")).toBe(0);
  await run("tri start");
});

it("up --force-recreate refuses a task that it names, and otherwise leaves the task out", async () => {
  const depends_on = { migrate: { condition: "service_completed_successfully" } };
  const services = { migrate: { image: "task" }, web: { image: "web", depends_on } };
  const template = async () => (await client.resource<Deployment>(DEPLOYMENTS, name).get("web")).spec.template;
  await up(services);
  const before = await template();
  await expect(up(services, "--force-recreate web migrate")).rejects.toThrow("tri run --rm migrate");
  expect(await template()).toEqual(before);
  expect(await up(services, "--force-recreate web")).not.toContain("not recreated");
  expect(await template()).not.toEqual(before);
  expect(await up(services, "--force-recreate")).toContain("the task migrate is not recreated");
});

it("scale refuses to add pods that would wait for a lost node, and still removes pods", async () => {
  const web = { image: "web", depends_on: ["db"], deploy: { replicas: 2 } };
  await up({ db: { image: "db", volumes: ["/data"] }, web });
  await loseNodeOf("db");
  await expect(run("tri scale web=3")).rejects.toThrow(/depends on db, which waits for node\s+node1/);
  expect(await replicasOf("web")).toBe(2);
  await run("tri scale web=1");
});

it("node recover fails if it cannot remove a lost server from the store", async () => {
  const record = { metadata: { name: "trireme-host-s2" }, data: { role: "server" } };
  await client.resource<KubeObject>(CONFIGMAPS, "kube-system").create(record);
  await client.resource(NODES).create({ metadata: { name: "s2" } });
  await expect(run("tri node recover s2 --yes")).rejects.toThrow(/still counts for the quorum[^]*tri server remove s2/);
}, 120_000);

it("rollout restart restarts nothing if one of its services is paused", async () => {
  await up({ db: { image: "db" }, web: { image: "web" } });
  await run("tri rollout pause web");
  const template = async () => (await client.resource<Deployment>(DEPLOYMENTS, name).get("db")).spec.template;
  const before = await template();
  await expect(run("tri rollout restart db web")).rejects.toThrow("is paused");
  expect(await template()).toEqual(before);
});
