/**
 * Goal: the metrics of pods are accurate, and an autoscaler scales up and down within its limits and policies, and does
 * nothing without metrics. Method: a shell loop that is busy until a file exists, and a container that uses a fixed
 * amount of memory; results are compared with the kernel's counters; then all nats-servers are frozen. The limits are
 * small, so that a loaded machine can provide them. A worker follows a queue of files, and loses none when it is removed.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import {
  type Any,
  applyText,
  cgroupOf,
  containerTask,
  ensureCluster,
  freshNamespace,
  getJson,
  kubectl,
  leaveNamespace,
  livePods,
  status,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { expectThat, must, eventually } from "../process.ts";

const NS = "autoscaling";

const deployment = (name: string, script: string, limits: string): string => `
apiVersion: apps/v1
kind: Deployment
metadata: { name: ${name}, namespace: ${NS} }
spec:
  replicas: 1
  selector: { matchLabels: { app: ${name} } }
  template:
    metadata: { labels: { app: ${name} } }
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - name: ${name}
          image: trireme.local/hello:1
          command: [busybox, sh, -c, "${script}"]
          resources: { requests: { cpu: 10m, memory: 8Mi }, limits: { ${limits} } }
---`;

const HELD_MEBIBYTES = 20;
const MANIFEST = `
${deployment("busy", "while :; do [ -e /idle ] && busybox sleep 1; done", "cpu: 100m, memory: 32Mi")}
${deployment("hungry", `busybox dd if=/dev/zero of=/dev/shm/held bs=1M count=${HELD_MEBIBYTES}; busybox sleep 600`, "memory: 48Mi")}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: { name: hungry, namespace: ${NS} }
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: hungry }
  maxReplicas: 3
  metrics: [{ type: Resource, resource: { name: memory, target: { type: AverageValue, averageValue: 5Mi } } }]
  behavior: { scaleUp: { policies: [{ type: Pods, value: 1, periodSeconds: 600 }] } }
`;
/** Disables the scale-down stabilization window, whose default of five minutes is too long for a test. */
const EAGER = '{"spec":{"behavior":{"scaleDown":{"stabilizationWindowSeconds":0}}}}';

/** Longer than the agents' measurement window, so that both readings cover the same load. */
const READING_MS = 6_000;

/** Returns the CPU time of a container's cgroup in ns. */
function cpuNanos(memoryGroup: string): number {
  const v1 = memoryGroup.replace("/sys/fs/cgroup/memory/", "/sys/fs/cgroup/cpuacct/");
  if (v1 !== memoryGroup) return Number(readFileSync(`${v1}/cpuacct.usage`, "utf8"));
  return 1000 * Number(/^usage_usec (\d+)$/m.exec(readFileSync(`${memoryGroup}/cpu.stat`, "utf8"))![1]);
}

const replicas = async (name: string): Promise<number> => (await getJson("deployment", name, "-n", NS)).spec.replicas;

async function conditions(name: string): Promise<Record<string, string>> {
  const { status: current } = await getJson("hpa", name, "-n", NS);
  return Object.fromEntries(
    (current?.conditions ?? []).map((one: Any) => [one.type, `${one.status}: ${one.reason}: ${one.message}`]),
  );
}

describe("autoscaling", () => {
  beforeAll(async () => {
    await ensureCluster();
    await freshNamespace(NS);
    await applyText(MANIFEST);
    await kubectl("rollout", "status", "deployment/busy", "-n", NS, "--timeout=60s");
  });
  afterAll(async () => {
    await leaveNamespace(NS);
  });

  it("scales a busy Deployment to its maximum", async () => {
    const began = performance.now();
    const seconds = (): string => ((performance.now() - began) / 1000).toFixed(1);
    const args = ["--min=1", "--max=3", "--cpu=100%", "-n", NS];
    const made = await tryKubectl(["autoscale", "deployment", "busy", ...args]);
    if (made.code !== 0) await kubectl("autoscale", "deployment", "busy", ...args.with(2, "--cpu-percent=100"));
    await kubectl("patch", "hpa", "busy", "-n", NS, "--type=merge", "-p", EAGER);
    await eventually("three replicas are wanted", async () => {
      expectThat((await replicas("busy")) === 3, "not yet");
    });
    const wanted = seconds();
    await kubectl("rollout", "status", "deployment/busy", "-n", NS, "--timeout=90s");
    console.log(`busy pod under an autoscaler: maximum wanted after ${wanted} s, running after ${seconds()} s`);
  });

  it("shows the kernel's values within 10 %", async () => {
    const [pod] = await livePods("app=busy", NS);
    const { name } = pod.metadata;
    const group = cgroupOf((await containerTask(pod)).pid);
    await eventually("kubectl top agrees with the cgroup", async () => {
      const before = { nanos: cpuNanos(group), atMs: performance.now() };
      await sleep(READING_MS);
      const top = await kubectl("top", "pod", name, "-n", NS, "--no-headers");
      const counted = (cpuNanos(group) - before.nanos) / 1e6 / ((performance.now() - before.atMs) / 1000);
      // Match the surrounding spaces too, since a pod name may also contain a digit followed by "m".
      const shown = Number(/ (\d+)m /.exec(top)![1]);
      expectThat(Math.abs(shown - counted) <= counted * 0.1, `top shows ${shown}m, the cgroup ${counted.toFixed(0)}m`);
      console.log(`kubectl top: ${shown}m, the cgroup: ${counted.toFixed(1)}m`);
    });
    const nodes = await kubectl("top", "nodes", "--no-headers");
    expect(nodes.trim().split("\n")[0]).toMatch(/^\S+ +\d+m +\d+% +\d+Mi +\d+%/);
  });

  it("reports its measurements and decisions in conditions", async () => {
    await eventually("the status follows the scaling", async () => {
      const { status: current } = await getJson("hpa", "busy", "-n", NS);
      expect(current).toMatchObject({ desiredReplicas: 3, lastScaleTime: expect.any(String) });
      expect(current.currentMetrics[0].resource.current.averageUtilization).toBeGreaterThan(100);
      expect(await conditions("busy")).toEqual({
        AbleToScale: expect.stringMatching(/^True: /),
        ScalingActive: expect.stringMatching(/^True: ValidMetricFound: /),
        ScalingLimited: expect.stringMatching(/^True: TooManyReplicas: /),
      });
      expect(await kubectl("get", "hpa", "busy", "-n", NS)).toMatch(/busy +Deployment\/busy +cpu: \d+%\/100% +1 +3 +3/);
    });
  });

  it("scales by memory, one pod at a time with such a policy", async () => {
    await eventually("one more pod", async () => {
      expectThat((await replicas("hungry")) === 2, "not yet");
      const { ScalingLimited: limited } = await conditions("hungry");
      expectThat(limited?.startsWith("True: ScaleUpLimit: ") ?? false, `${limited}`);
    });
    await eventually("both pods are measured with their memory", async () => {
      const { status: current } = await getJson("hpa", "hungry", "-n", NS);
      const held = Number(/^(\d+)$/.exec(current.currentMetrics[0].resource.current.averageValue)![1]) / 2 ** 20;
      expect(held).toBeGreaterThan(HELD_MEBIBYTES * 0.9);
      expect(held).toBeLessThan(HELD_MEBIBYTES * 1.3);
    });
  });

  it("keeps the size without metrics and reports why, then scales down after the load has ended", async () => {
    const pids = (await status()).servers.map((server) => server.pids.nats);
    for (const pid of pids) process.kill(pid, "SIGSTOP");
    try {
      for (const pod of await livePods("app=busy", NS)) {
        const { pid } = await containerTask(pod);
        await must("nsenter", ["-t", String(pid), "-m", "--", "busybox", "touch", "/idle"]);
      }
      await eventually("its condition reports missing metrics", async () => {
        const { ScalingActive: active } = await conditions("busy");
        expectThat(active?.startsWith("False: FailedGetResourceMetric: ") ?? false, `${active}`);
      });
      expect(await replicas("busy")).toBe(3);
      await eventually("the samples of all nodes expire in the API", async () => {
        expect((await tryKubectl(["top", "pod", "-n", NS])).stderr).toMatch(/metrics not available|not available yet/i);
      });
    } finally {
      for (const pid of pids) process.kill(pid, "SIGCONT");
    }
    await eventually("one replica is wanted", async () => {
      expectThat((await replicas("busy")) === 1, "not yet");
    });
    // Poll, since the condition is updated after the replica count.
    await eventually("the condition reports metrics again", async () => {
      expect((await conditions("busy"))["ScalingActive"]).toMatch(/^True: ValidMetricFound: /);
    });
  });
});

/** A job is a file, which moves from `waiting` to `taken`, and after 3 s to `done`. `$$` is compose's dollar sign. */
const WORK = `trap 'stopping=1' TERM; cd /jobs; mkdir -p waiting taken done
until [ "$$stopping" ]; do
  job=$$(ls waiting | shuf -n 1)
  if [ "$$job" ] && mv waiting/$$job taken/; then sleep 3; mv taken/$$job done/; else sleep 1; fi
done`;

it("scales a worker by its backlog, and lets a removed one finish its job", async () => {
  const name = "backlog";
  const dir = mkdtempSync(join(tmpdir(), "backlog-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  onTestFinished(() => leaveNamespace(name));
  const worker = {
    image: "trireme.local/hello:1",
    entrypoint: ["sh", "-c", WORK],
    volumes: ["jobs:/jobs"],
    stop_grace_period: "1m",
    "x-trireme": { writers: "many", autoscale: { max: 4, backlog: "ls /jobs/waiting | wc -l", per_replica: 20 } },
  };
  writeFileSync(join(dir, "compose.yaml"), JSON.stringify({ name, services: { worker }, volumes: { jobs: {} } }));
  await ensureCluster();
  await triOk("apply", "-f", join(dir, "compose.yaml"));
  const inWorker = async (script: string): Promise<string> =>
    (await kubectl("exec", "deployment/worker", "-n", name, "--", "sh", "-c", `cd /jobs; ${script}`)).trim();
  const count = async (folder: string): Promise<number> => Number(await inWorker(`ls ${folder} | wc -l`));

  await inWorker("cd waiting && touch $(seq 400)");
  const began = performance.now();
  await eventually("four workers have a job", async () => expect(await count("taken")).toBe(4));
  console.log(`400 waiting jobs: four workers after ${((performance.now() - began) / 1000).toFixed(1)} s`);

  await kubectl("patch", "hpa", "worker", "-n", name, "--type=merge", "-p", '{"spec":{"maxReplicas":1}}');
  await eventually("one pod is left", async () => expect((await getJson("pods", "-n", name)).items).toHaveLength(1));
  await inWorker("mv waiting held; mkdir waiting");
  await eventually("no job is left unfinished", async () => expect(await count("taken")).toBe(0));
  expect((await count("held")) + (await count("done"))).toBe(400);
}, 240_000);
