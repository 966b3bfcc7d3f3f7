/**
 * Goal: a pod that requests fencing leaves a node that is cut off by itself and never runs twice. Other pods outlive the
 * control plane, and leave a dead node when `why` is followed. Method: `tri host cut` with a frozen agent, and
 * `tri host kill`; processes are observed from outside the cluster.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  type Any,
  ROOT,
  applyText,
  containerTask,
  ensureCluster,
  freshNamespace,
  getJson,
  isReady,
  kubectl,
  leaveNamespace,
  status,
  tri,
  triOk,
} from "../cluster.ts";
import { expectThat, within } from "../process.ts";

const NS = "fencing";
const SLOW_MS = 180_000;
/** With the fencing period, longer than the 40 s after which a node without a Lease is unreachable. */
const OUTAGE_MS = 35_000;
const PAGE = readFileSync(join(ROOT, "docs/reference/recovery.md"), "utf8");
const WHY = /## A node is cut off[^]*?```sh\ntri (.*)\n/.exec(PAGE)![1]!.split(" ");

const manifest = (name: string, node: string, volume: string, annotations: string): string => `
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: ${name}, namespace: ${NS} }
spec:
  selector: { matchLabels: { app: ${name} } }
  template:
    metadata: { labels: { app: ${name} }, annotations: { ${annotations} } }
    spec:
      terminationGracePeriodSeconds: 1
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - { weight: 100, preference: { matchExpressions: [{ key: kubernetes.io/hostname, operator: In, values: [${node}] }] } }
      containers:
        - name: main
          image: trireme.local/hello:1
          command: [busybox, sh, -c, "echo started >> /data/log; exec busybox sleep 3600"]
          volumeMounts: [{ name: data, mountPath: /data }]
${volume}`;
const EMPTY_DIR = "      volumes: [{ name: data, emptyDir: {} }]";
const CLAIM = `  volumeClaimTemplates:
    - { metadata: { name: data }, spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } } } }`;

const runs = (pid: number): boolean => existsSync(`/proc/${pid}`);

const startsOf = (pod: string): Promise<string> => kubectl("exec", "-n", NS, pod, "--", "busybox", "cat", "/data/log");

function ready(name: string): Promise<Any> {
  return within(SLOW_MS, `${name} is ready`, async () => {
    const pod = await getJson("pod", name, "-n", NS);
    expectThat(isReady(pod) && pod.metadata.deletionTimestamp === undefined, JSON.stringify(pod.status));
    return pod;
  });
}

describe("a node that is cut off", () => {
  let node: string;
  const announced = async (): Promise<string[]> =>
    (await getJson("node", node)).metadata.annotations["trireme.dev/fenced-pods"]?.split(" ").slice(2) ?? [];
  const agent = async (): Promise<number> => (await status()).nodes.find(({ name }) => name === node)!.pids.agent;

  beforeAll(async () => {
    const { nodes } = await ensureCluster();
    node = nodes.at(-1)!.name;
    const optIn = 'trireme.dev/fencing: "true"';
    await freshNamespace(NS);
    await applyText(`${manifest("db", node, EMPTY_DIR, optIn)}\n---${manifest("pinned", node, CLAIM, optIn)}`);
  });
  afterAll(() => leaveNamespace(NS));

  it(
    "kills a pod that can move before it is replaced, and keeps a pod with local data",
    { timeout: 600_000 },
    async () => {
      const db = await ready("db-0");
      const pinned = await ready("pinned-0");
      expect([db.spec.nodeName, pinned.spec.nodeName]).toEqual([node, node]);
      const moving = await containerTask(db);
      const staying = await containerTask(pinned);
      const isAnnounced = (): Promise<void> =>
        within(SLOW_MS, "the agent fences db-0", async () => expect(await announced()).toContain(db.metadata.uid));
      await isAnnounced();
      expect(await announced()).not.toContain(pinned.metadata.uid);

      // Neither a restart nor a crash of the agent disturbs the pod.
      for (const signal of ["SIGTERM", "SIGKILL"]) {
        const old = await agent();
        process.kill(old, signal);
        await within(SLOW_MS, "the agent restarts", async () => {
          const pid = await agent();
          expectThat(pid > 0 && pid !== old, `pid ${pid}`);
        });
        await isAnnounced();
      }
      expect(runs(moving.pid)).toBe(true);

      const frozen = await agent();
      await triOk("host", "cut", node);
      try {
        process.kill(frozen, "SIGSTOP");
        await within(SLOW_MS, "why names fencing", async () => {
          expect((await tri([...WHY, "-n", NS])).stdout).toContain("unreachable node that fences it");
        });
        let ranTwice = false;
        await within(SLOW_MS, "db-0 is replaced", async () => {
          const { metadata } = await getJson("pod", "db-0", "-n", NS);
          expectThat(metadata.uid !== db.metadata.uid, "the old pod exists");
          ranTwice = runs(moving.pid);
        });
        expect(ranTwice).toBe(false);
        expect((await ready("db-0")).spec.nodeName).not.toBe(node);
        expect((await getJson("pod", "pinned-0", "-n", NS)).metadata.uid).toBe(pinned.metadata.uid);
        expect(runs(staying.pid)).toBe(true);
      } finally {
        process.kill(frozen, "SIGCONT");
        await triOk("host", "heal", node);
      }
      await within(SLOW_MS, "the announcement ends", async () =>
        expect(await announced()).not.toContain(db.metadata.uid),
      );
      // The node completes the eviction, and the pod is created again on its volume.
      await ready("pinned-0");
      const starts = await within(SLOW_MS, "the apiserver reconnects to the agent", () => startsOf("pinned-0"));
      expect(starts).toBe("started\nstarted\n");
    },
  );

  it(
    "restarts only that pod, in place and with its data, when most servers are off",
    { timeout: 600_000 },
    async () => {
      const db = await ready("db-0");
      node = db.spec.nodeName;
      await applyText(manifest("cache", node, EMPTY_DIR, ""));
      const cache = await containerTask(await ready("cache-0"));
      const { pid } = await containerTask(db);
      await within(SLOW_MS, "the agent fences db-0", async () => expect(await announced()).toContain(db.metadata.uid));
      const staying = await containerTask(await ready("pinned-0"));
      const servers = (await status()).servers.map(({ name }) => name).slice(-2);
      await triOk("host", "kill", ...servers);
      try {
        await within(SLOW_MS, "db-0 is killed", () => expectThat(!runs(pid), "it runs"));
        await sleep(OUTAGE_MS);
      } finally {
        await triOk("host", "start", ...servers);
      }
      await within(SLOW_MS, "db-0 restarts", async () => expect(await startsOf("db-0")).toBe("started\nstarted\n"));
      expect((await ready("db-0")).metadata.uid).toBe(db.metadata.uid);
      expect([runs(staying.pid), runs(cache.pid)]).toEqual([true, true]);
    },
  );

  it(
    "replaces a StatefulSet's pod without fencing after the command that why names",
    { timeout: 600_000 },
    async () => {
      const dead = (await ready("cache-0")).spec.nodeName;
      await triOk("host", "kill", dead);
      try {
        const command = await within(SLOW_MS, "why names the taint", async () => {
          const { stdout } = await tri(["why", "statefulset/cache", "-n", NS]);
          const found = /kubectl (taint .*)/.exec(stdout)?.[1];
          expectThat(found !== undefined, stdout);
          return found;
        });
        await kubectl(...command.split(" "));
        await within(SLOW_MS, "cache-0 moves", async () =>
          expect((await ready("cache-0")).spec.nodeName).not.toBe(dead),
        );
      } finally {
        await kubectl("patch", "node", dead, "-p", '{"spec":{"taints":null}}');
        await triOk("host", "start", dead);
      }
    },
  );
});
