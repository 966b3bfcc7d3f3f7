/**
 * Uses a cluster through @kubernetes/client-node. Arguments: path of the package, namespace, image. Prints one line for each
 * successful step.
 */
import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import { text } from "node:stream/consumers";

const [, , entry, namespace, image] = process.argv;
const { CoreV1Api, Exec, KubeConfig, Log, PatchStrategy, makeInformer, setHeaderOptions } = await import(entry);

const config = new KubeConfig();
config.loadFromDefault();
const core = config.makeApiClient(CoreV1Api);
const name = "node";

/** Resolves with the next object for which an event of the informer matches. */
function next(informer, event, matches) {
  return new Promise((resolve) => informer.on(event, (object) => matches(object) && resolve(object)));
}

const listPods = () => core.listNamespacedPod({ namespace, labelSelector: "client=node" });
const informer = makeInformer(config, `/api/v1/namespaces/${namespace}/pods`, listPods, "client=node");
const added = next(informer, "add", (pod) => pod.metadata.name === name);
const running = next(informer, "update", (pod) => pod.status.phase === "Running");
const deleted = next(informer, "delete", (pod) => pod.metadata.name === name);
await informer.start();

const command = ["busybox", "sh", "-c", "echo started; trap 'exit 0' TERM; busybox sleep 1000 & wait"];
await core.createNamespacedPod({
  namespace,
  body: {
    metadata: { name, labels: { client: "node" } },
    spec: { terminationGracePeriodSeconds: 0, containers: [{ name: "main", image, command }] },
  },
});
await added;
await running;
console.log("watched");

const [stdin, stdout, stderr] = [new PassThrough(), new PassThrough(), new PassThrough()];
stdin.end("text\n");
const status = await new Promise((resolve, reject) => {
  const script = "echo got $(busybox cat); echo err >&2; exit 7";
  new Exec(config)
    .exec(namespace, name, "main", ["busybox", "sh", "-c", script], stdout, stderr, stdin, false, resolve)
    .catch(reject);
});
assert.equal(status.details.causes[0].message, "7");
assert.deepEqual([stdout.end().read().toString(), stderr.end().read().toString()], ["got text\n", "err\n"]);
console.log("executed");

const log = new PassThrough();
await new Log(config).log(namespace, name, "main", log, { follow: false, tailLines: 5 });
assert.equal(await text(log), "started\n");
console.log("read logs");

for (const [strategy, body] of [
  [PatchStrategy.JsonPatch, [{ op: "add", path: "/metadata/labels/json", value: "1" }]],
  [PatchStrategy.MergePatch, { metadata: { labels: { merge: "1" } } }],
  [PatchStrategy.StrategicMergePatch, { metadata: { labels: { strategic: "1" } } }],
]) {
  await core.patchNamespacedPod({ name, namespace, body }, setHeaderOptions("Content-Type", strategy));
}
const { metadata } = await core.readNamespacedPod({ name, namespace });
assert.deepEqual(metadata.labels, { client: "node", json: "1", merge: "1", strategic: "1" });
console.log("patched");

await core.deleteNamespacedPod({ name, namespace });
await deleted;
await informer.stop();
console.log("deleted");
process.exit(0);
