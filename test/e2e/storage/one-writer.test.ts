/**
 * Goal: a service with a volume neither runs twice nor stops for a disk that others have filled. Method: each instance
 * appends to a file of the volume, in which the lines of two instances would alternate.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { stringify } from "yaml";
import {
  type Any,
  CLUSTER,
  ensureCluster,
  freshNamespace,
  getJson,
  kubectl,
  leaveNamespace,
  tri,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { eventually, within } from "../process.ts";

const NS = "one-writer";
const work = mkdtempSync(join(tmpdir(), "trireme-one-writer-"));
/** It ignores SIGTERM, and writes a token of its own ten times a second. */
const WRITER = "id=$$(cat /proc/sys/kernel/random/uuid); while :; do echo $$id >>/data/log; sleep 0.1; done";

function apply(db: object = {}): Promise<string> {
  const base = { image: "trireme.local/hello:1", entrypoint: ["sh", "-c", WRITER], stop_grace_period: "4s" };
  // A host name makes the service a Deployment.
  const services = {
    db: { ...base, volumes: ["a:/data"], ...db },
    queue: { ...base, hostname: "q", volumes: ["b:/data"] },
  };
  writeFileSync(join(work, "compose.yaml"), stringify({ name: NS, services, volumes: { a: {}, b: {} } }));
  return triOk("apply", "-f", work);
}

const shell = (service: string, script: string) =>
  triOk("exec", "--cluster", CLUSTER, "-n", NS, "-T", service, "sh", "-ec", script);

beforeAll(async () => {
  await ensureCluster();
  await freshNamespace(NS);
  await apply();
  await shell("db", "head -c 5m /dev/zero >/data/rows");
});

afterAll(async () => {
  await leaveNamespace(NS);
  rmSync(work, { recursive: true });
});

it("every client is refused a second pod, with the reason", async () => {
  const results = [
    await tri(["scale", "db=2", "-n", NS]),
    await tryKubectl(["scale", "deployment/queue", "--replicas=2", "-n", NS]),
    await tryKubectl(["scale", "replicaset", "--all", "--replicas=2", "-n", NS]),
    await tryKubectl(["autoscale", "statefulset/db", "--max=2", "--cpu=70%", "-n", NS]),
  ];
  for (const { code, stderr } of results)
    expect([code, stderr]).toEqual([1, expect.stringMatching(/a second pod[^]*writers: many/)]);
});

it("the replacement of a deleted pod starts after that pod has stopped", async () => {
  await kubectl("delete", "pod", "-l", "app.kubernetes.io/name=queue", "--wait=false", "-n", NS);
  await kubectl("delete", "pod", "db-0", "--force", "-n", NS);
  for (const service of ["db", "queue"]) {
    await eventually("the second instance writes", () => shell(service, "[ $(sort -u /data/log | wc -l) = 2 ]"));
    expect(await shell(service, "sleep 1; uniq /data/log | wc -l")).toBe("2\n");
  }
});

it("a disk below its threshold stops no pod and no update, and the volumes show their use", async () => {
  const set = (threshold: string | null) => {
    const data = { "nodes.eviction-hard": threshold, "nodes.eviction-pressure-transition-seconds": "5" };
    return kubectl("patch", "configmap", "trireme-settings", "-n", "kube-system", "-p", JSON.stringify({ data }));
  };
  const taints = async (): Promise<string[]> =>
    (await getJson("nodes")).items.flatMap(({ spec }: Any) => spec.taints?.map(({ effect }: Any) => effect) ?? []);
  onTestFinished(async () => {
    await set(null);
    await eventually("the taints are gone", async () => expect(await taints()).toEqual([]));
  });
  await set("nodefs.available<100Ti");
  await eventually("the nodes report it", async () => expect(await taints()).toContain("PreferNoSchedule"));
  await apply({ environment: { VERSION: "2" } });
  const isMeasured = async () => expect(await triOk("volume", "ls", "-n", NS)).toMatch(/ a .* 5\.\d MB /);
  await within(120_000, "the volume is measured", isMeasured);
  expect(await shell("queue", "uniq /data/log | wc -l")).toBe("2\n");
});

it("the advised key permits a second pod", async () => {
  await apply({ "x-trireme": { writers: "many" } });
  await triOk("scale", "db=2", "-n", NS);
});
