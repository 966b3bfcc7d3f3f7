/** Goal: a command exits with 0 only if it has done its job, and refuses before it changes anything. */
import { writeFileSync } from "node:fs";
import { DEPLOYMENTS, type Deployment, PODS, type Pod } from "@trireme/api";
import { afterAll, beforeEach, expect, it } from "vitest";
import { run, startCluster } from "./cluster.ts";

const { client, enter, stop } = await startCluster();
afterAll(stop);

let count = 0;
let name: string;
beforeEach(() => enter((name = `shop${++count}`)));

const pods = () => client.resource<Pod>(PODS, name);

function up(services: object): Promise<string> {
  writeFileSync("compose.yaml", JSON.stringify({ services }));
  return run("tri apply");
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
  await up({ db: { image: "db" }, worker: { image: "worker", depends_on: ["db"], volumes: ["/data"] } });
  await loseNodeOf("worker");
  await expect(run("tri stop")).rejects.toThrow(/db: stopped[^]*worker may still run: node node1 is down/);
  expect([await replicasOf("db"), await replicasOf("worker")]).toEqual([0, 0]);
});
