/**
 * Example gRPC client. Applies a manifest, waits for its Deployment to become available, reads a pod log and scales the
 * Deployment. See README.md for how to run it.
 */
import { readFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { DEPLOYMENTS, type GrpcClient, NODES, PODS, StatusError, connect } from "@trireme/grpc-client";

/** How long to wait for a rollout to complete. */
const ROLLOUT_MS = 60_000;

/** Applies the manifest and returns the name of its first Deployment. */
async function apply(client: GrpcClient, manifest: string, namespace: string): Promise<string> {
  const applied = await client.apply(manifest, { namespace, fieldManager: "grpc-client" });
  for (const { resource, name, outcome } of applied) console.log(`${resource}/${name} ${outcome}`);
  const deployment = applied.find((one) => one.resource === "deployments.apps");
  if (deployment === undefined) throw new Error("the manifest contains no Deployment");
  return deployment.name;
}

/** Watches until all replicas are updated and available. */
async function untilAvailable(client: GrpcClient, namespace: string, name: string): Promise<void> {
  const changes = client.resource(DEPLOYMENTS, namespace).watch({
    fieldSelector: `metadata.name=${name}`,
    timeoutMs: ROLLOUT_MS,
  });
  let printed = "";
  for await (const { type, object } of changes) {
    if (type === "DELETED") throw new Error(`deployment ${name} was deleted`);
    // `object` is statically typed as a Deployment.
    const desired = object.spec?.replicas ?? 1;
    const { observedGeneration, replicas = 0, updatedReplicas = 0, availableReplicas = 0 } = object.status ?? {};
    const line = `${name}: ${availableReplicas} of ${desired} available`;
    if (line !== printed) console.log(line);
    printed = line;
    const isObserved = observedGeneration === object.metadata.generation;
    // Leaving the loop ends the watch.
    if (isObserved && replicas === desired && updatedReplicas === desired && availableReplicas === desired) return;
  }
}

/** Prints the first log line of one of the Deployment's pods. */
async function showLog(client: GrpcClient, namespace: string, name: string): Promise<void> {
  const { items } = await client.resource(PODS, namespace).list({ labelSelector: `app=${name}` });
  const pod = items.find((one) => one.status?.phase === "Running" && one.metadata.deletionTimestamp === undefined);
  if (pod === undefined) throw new Error(`deployment ${name} has no running pod with the label app=${name}`);
  for await (const line of client.logs({ namespace, pod: pod.metadata.name!, follow: true, timeoutMs: ROLLOUT_MS })) {
    console.log(`log of ${pod.metadata.name}: ${line.text}`);
    // Leaving the loop closes the log stream.
    return;
  }
}

/** Whether pods can run. Assumes so if the caller may not list nodes. */
async function hasNodes(client: GrpcClient): Promise<boolean> {
  try {
    return (await client.resource(NODES).list()).items.length > 0;
  } catch (thrown) {
    if (thrown instanceof StatusError && thrown.code === "Forbidden") return true;
    throw thrown;
  }
}

async function run(client: GrpcClient, manifestFile: string, namespace: string): Promise<void> {
  const name = await apply(client, readFileSync(manifestFile, "utf8"), namespace);
  const runsPods = await hasNodes(client);
  if (runsPods) {
    await untilAvailable(client, namespace, name);
    await showLog(client, namespace, name);
  }
  const replicas = await client.resource(DEPLOYMENTS, namespace).scale(name, 3);
  console.log(`scaled to ${replicas}`);
  if (runsPods) await untilAvailable(client, namespace, name);
  else console.log("the cluster has no nodes, so the pods stay Pending");
}

/** Formats an error's details, with a hint on how to resolve it. */
function advice(error: StatusError): string {
  const fields = error.fields.map(({ field, message }) => `\n  ${field}: ${message}`).join("");
  if (error.code === "Unknown") return `${fields}\n  the request may have taken effect: check before you retry`;
  if (error.retryAfterMs !== undefined) return `${fields}\n  retry in ${error.retryAfterMs} ms`;
  return fields;
}

const text = { type: "string" } as const;
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { kubeconfig: text, token: text, namespace: { type: "string", short: "n" } },
});
if (positionals[0] === undefined) {
  console.error("usage: node main.ts [--kubeconfig FILE] [--token TOKEN] [-n NAMESPACE] MANIFEST");
  process.exit(2);
}
try {
  await using client = connect(values);
  await run(client, positionals[0], values.namespace ?? client.namespace);
} catch (thrown) {
  console.error(thrown instanceof StatusError ? `${thrown.code}: ${thrown.message}${advice(thrown)}` : String(thrown));
  process.exitCode = 1;
}
