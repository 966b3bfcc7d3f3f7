/**
 * Goal: killed processes and lost nodes recover without losing acknowledged writes. Method: containers, processes and
 * hosts are killed from outside (ctr, signals, `tri host`) during a constant rate of requests and a stream of writes;
 * all counts are printed.
 */
import { dirname } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  type Any,
  applyText,
  cachedStatus,
  cgroupOf,
  containerTask,
  ensureCluster,
  freshNamespace,
  getJson,
  isReady,
  kubectl,
  leaveNamespace,
  livePods,
  nodePortResponds,
  runningIn,
  settledStatus,
  triOk,
} from "../cluster.ts";
import { fetchText, openLoop } from "../http.ts";
import { expectThat, eventually, within } from "../process.ts";
import { writeStream } from "../write-stream.ts";

const NS = "healing";
const NODE_PORT = 30124;
const URL = `http://127.0.0.1:${NODE_PORT}/`;
const manifest = (replicas: number): string => `
apiVersion: apps/v1
kind: Deployment
metadata: { name: echo, namespace: ${NS} }
spec:
  replicas: ${replicas}
  selector: { matchLabels: { app: echo } }
  template:
    metadata: { labels: { app: echo } }
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: echo
          image: trireme.local/hello:1
          ports: [{ name: http, containerPort: 8080 }]
          readinessProbe: { httpGet: { path: /readyz, port: http }, periodSeconds: 1, timeoutSeconds: 10 }
          resources: { requests: { cpu: 10m, memory: 16Mi }, limits: { memory: 48Mi } }
---
apiVersion: v1
kind: Service
metadata: { name: echo, namespace: ${NS} }
spec:
  type: NodePort
  selector: { app: echo }
  ports: [{ port: 80, targetPort: http, nodePort: ${NODE_PORT} }]
`;

async function allReady(replicas: number, timeoutMs = 90_000): Promise<Any[]> {
  return within(timeoutMs, `${replicas} pods Ready`, async () => {
    const pods = await livePods("app=echo", NS);
    const ready = pods.filter(isReady);
    expectThat(ready.length === replicas && pods.length === replicas, `${ready.length} of ${pods.length} Ready`);
    return pods;
  });
}

const containersOf = (pods: readonly Any[]): string[] =>
  pods
    .map((pod) => pod.status.containerStatuses[0])
    .map((c: Any) => `${c.containerID} ${c.state.running?.startedAt} ${c.restartCount}`)
    .toSorted();

/** Waits until all supervised processes of the cluster run and the API is ready. */
async function allProcesses(): Promise<void> {
  await settledStatus();
  await eventually("the API responds", () => kubectl("get", "nodes"));
}

describe("recovery", () => {
  beforeAll(async () => {
    await ensureCluster();
    await freshNamespace(NS);
    await applyText(manifest(10));
    await allReady(10);
  });
  afterAll(async () => {
    await leaveNamespace(NS);
  });

  it("restarts killed containers: ten pods, one kill each", async () => {
    const took: number[] = [];
    for (const pod of await livePods("app=echo", NS)) {
      const { pid } = await containerTask(pod);
      const podCgroup = dirname(cgroupOf(pid));
      const before = new Set(runningIn(podCgroup));
      const killed = performance.now();
      process.kill(pid, "SIGKILL");
      // Detect the restart through the cgroup. Polling the API would distort the measurement.
      const deadline = killed + 60_000;
      while (!runningIn(podCgroup).some((each) => !before.has(each))) {
        expectThat(performance.now() < deadline, `${pod.metadata.name} does not run again`);
        await new Promise((resolve) => setTimeout(resolve, 5));
      }
      took.push(performance.now() - killed);
    }
    const sorted = took.toSorted((a, b) => a - b);
    console.log(`container killed to running, ms: ${sorted.map(Math.round).join(" ")}`);
    // Poll, since a pod's status may predate the kill.
    await eventually("each pod has one restart in its status", async () => {
      for (const pod of await allReady(10, 0)) expect(pod.status.containerStatuses[0].restartCount).toBe(1);
    });
  });

  it("replaces a deleted pod", async () => {
    const [pod] = await allReady(10);
    await kubectl("delete", "pod", pod.metadata.name, "-n", NS, "--wait=false");
    const pods = await eventually("a replacement is Ready", async () => {
      const now = await allReady(10, 0);
      expectThat(!now.some((each) => each.metadata.uid === pod.metadata.uid), "the old pod is still there");
      return now;
    });
    expect(pods).toHaveLength(10);
  });

  it("loses no writes or requests when the leader of the store is killed", async () => {
    await applyText(manifest(3));
    await allReady(3);
    await eventually("the other pods are deleted", async () => {
      expect((await getJson("pods", "-n", NS)).items).toHaveLength(3);
    });
    await nodePortResponds(NODE_PORT);
    const leader = (await settledStatus()).servers.find((server) => server.leader)!;
    const writes = await writeStream(NS);
    const requests = openLoop(50, () => fetchText(URL));
    await eventually("writes are acknowledged", () =>
      expectThat(writes.acknowledged() > 20, `${writes.acknowledged()} writes`),
    );
    await triOk("host", "kill", leader.name);
    const goal = { writes: writes.acknowledged() + 20, requests: requests.soFar.sent + 100 };
    await eventually("writes and requests go on, and other servers lead all elections", async () => {
      expect(writes.acknowledged()).toBeGreaterThan(goal.writes);
      expect(requests.soFar.sent).toBeGreaterThan(goal.requests);
      for (const election of ["controllers", "relay", "scheduler"]) {
        const { spec } = await getJson("lease", `trireme-${election}`, "-n", "kube-system");
        expect(spec.holderIdentity).not.toBe(leader.name);
      }
    }).finally(() => Promise.all([requests.stop(), writes.stop()]));
    const load = await requests.stop();
    const written = await writes.stop();
    console.log(
      `requests: ${JSON.stringify(load)}; writes: ${written.acknowledged.length} acknowledged, ` +
        `${written.failed} failed, longest gap ${Math.round(written.longestGapMs)} ms`,
    );
    await triOk("host", "start", leader.name);
    const kept = new Set((await getJson("configmaps", "-n", NS)).items.map((item: Any) => item.metadata.name));
    expect(written.acknowledged.filter((name) => !kept.has(name))).toEqual([]);
    expect([load.failed, load.ok], load.errors.join("; ")).toEqual([0, load.sent]);
    await allProcesses();
  });

  it("keeps all state when all processes of all servers are killed at once", async () => {
    const before = (await getJson("configmaps,deployments,services,pods", "-n", NS)).items.map(
      (o: Any) => o.metadata.uid,
    );
    const containers = containersOf(await allReady(3));
    const names = (await cachedStatus()).servers.map(({ name }) => name);
    await triOk("host", "kill", ...names);
    await triOk("host", "start", ...names);
    await allProcesses();
    const after = (await getJson("configmaps,deployments,services,pods", "-n", NS)).items.map(
      (o: Any) => o.metadata.uid,
    );
    expect(after.toSorted()).toEqual(before.toSorted());
    expect(containersOf(await allReady(3))).toEqual(containers);
  });

  it("keeps containers running when supervisors, agents and containerd are killed", async () => {
    const containers = containersOf(await allReady(3));
    const now = await settledStatus();
    const victims = ({ servers, nodes }: typeof now): number[] => [
      ...[...servers, ...nodes].map(({ pids }) => pids.supervisor),
      ...nodes.flatMap(({ pids }) => [pids.agent, pids.containerd]),
    ];
    for (const pid of victims(now)) process.kill(pid, "SIGKILL");
    const after = await eventually("all killed processes are replaced", async () => {
      const next = await settledStatus();
      expect(victims(next).filter((pid) => victims(now).includes(pid))).toEqual([]);
      return next;
    });
    expect(after.servers.map((server) => server.pids.store)).toEqual(now.servers.map((server) => server.pids.store));
    await new Promise((resolve) => setTimeout(resolve, 3_000));
    expect(containersOf(await allReady(3))).toEqual(containers);
    expect(await fetchText(URL)).toMatch(/^echo-/);
  });

  it("replaces the pods of a disconnected node, and uses the node again afterwards", async () => {
    const pods = await allReady(3);
    const victim = pods[0].spec.nodeName;
    const old = pods.filter((pod) => pod.spec.nodeName === victim).map((pod) => pod.metadata.uid);
    await triOk("host", "cut", victim);
    try {
      await eventually("its pods are Ready elsewhere", async () => {
        const now = await livePods("app=echo", NS);
        const elsewhere = now.filter((pod) => pod.spec.nodeName !== victim && isReady(pod));
        expectThat(elsewhere.length === 3, `${elsewhere.length} Ready elsewhere`);
      });
    } finally {
      await triOk("host", "heal", victim);
    }
    await eventually("the node is Ready", async () => {
      const node = await getJson("node", victim);
      expectThat(isReady(node), "not Ready");
      expect(node.spec.taints ?? []).toEqual([]);
    });
    await eventually("its old pods are deleted", async () => {
      const left = (await getJson("pods", "-n", NS)).items.filter((pod: Any) => old.includes(pod.metadata.uid));
      expectThat(left.length === 0, `${left.length} left`);
    });
    await applyText(manifest(6));
    const now = await allReady(6);
    expect(new Set(now.map((pod) => pod.spec.nodeName)).has(victim)).toBe(true);
    const seen = new Set<string>();
    await eventually("all six pods respond across nodes", async () => {
      for (let i = 0; i < 40; i++) seen.add((await fetchText(URL)).trim());
      expectThat(seen.size >= 6, `${seen.size} seen`);
    });
  });
});
