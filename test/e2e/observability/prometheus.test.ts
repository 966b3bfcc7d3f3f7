/**
 * Goal: an unmodified Prometheus finds all components of a cluster under the names that common dashboards use, and each
 * of the alerts fires for its fault and no other. Method: Debian's Prometheus is built without Kubernetes
 * discovery, so it uses the targets from `tri metrics prometheus-config --static` with the labels that discovery would
 * set. Rule durations are scaled and thresholds are not; promtool checks both. All faults are real: crashing pods,
 * a rollout that cannot complete, a full file system, a killed node, a killed server, a frozen nats-server, syncs
 * delayed by strace (one member: slow disk; two: slow API), and two frozen stores (no leader; writes fail meanwhile).
 */
import { readFileSync, readdirSync } from "node:fs";
import { Resolver } from "node:dns/promises";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import {
  type Any,
  type ClusterStatus,
  type NodeStatus,
  ROOT,
  applyText,
  ensureCluster,
  getJson,
  kubectl,
  livePods,
  isReady,
  settledStatus,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { expectThat, must, eventually, within } from "../process.ts";
import { fillVolume, freeze, slowSyncs } from "./prometheus/faults.ts";
import { Prometheus } from "./prometheus/prometheus.ts";
import { writeStream } from "../write-stream.ts";

const NS = "prom-e2e";
const HERE = join(import.meta.dirname, "prometheus");
const prometheus = new Prometheus();
const undo: (() => Promise<unknown>)[] = [];
let cluster: ClusterStatus;
/** The node that hosts the volume and Prometheus. It is never killed. */
let home: NodeStatus;

beforeAll(async () => {
  cluster = await ensureCluster();
  await Promise.all([
    kubectl("apply", "-f", join(ROOT, "deploy/prometheus/rbac.yaml")),
    kubectl("apply", "-f", join(HERE, "workloads.yaml")),
  ]);
  await eventually("all workloads run", async () => {
    for (const app of ["web", "everywhere", "once", "data"]) {
      const pods = await livePods(`app=${app}`, NS);
      expectThat(pods.length === (app === "everywhere" ? cluster.nodes.length : 1), `${pods.length} pods of ${app}`);
      expectThat(pods.every(isReady), `${app} is not ready`);
    }
  });
  const { spec } = await getJson("pod", "data-0", "-n", NS);
  home = cluster.nodes.find(({ name }) => name === spec.nodeName)!;
  await prometheus.start(home);
});

afterAll(async () => {
  await prometheus.stop();
  await tryKubectl(["delete", "namespace", NS, "monitoring", "--wait=false"]);
  await tryKubectl(["delete", "clusterrole,clusterrolebinding", "prometheus"]);
});

/** Waits until exactly these alerts fire. Alerts that match `also` are allowed, as effects of the same fault. */
async function fires(expected: readonly string[], also: RegExp = /^$/): Promise<void> {
  // The slowest alert takes 18 s on an idle machine and up to a minute on a loaded one. If an earlier file has restarted
  // the leading server, the alerts of applications also wait for the grace period of a restart.
  await within(240_000, `alerts: ${expected.join(", ") || "none"}`, async () => {
    const firing = (await prometheus.alerts("firing")).filter((one) => expected.includes(one) || !also.test(one));
    expectThat(
      isDeepStrictEqual(firing, expected.toSorted()),
      `firing: ${firing.join(", ") || "none"}; pending: ${(await prometheus.alerts("pending")).join(", ") || "none"}`,
    );
  });
}

describe("an unmodified Prometheus", () => {
  it("accepts the configuration, the rules and their unit tests", async () => {
    await must("promtool", ["test", "rules", join(ROOT, "deploy/prometheus/tests/alerts.test.yml")]);
    const discovering = await triOk("metrics", "prometheus-config", "--token-file", "/t", "--ca-file", "/c");
    expect(discovering).toContain("role: endpointslice");
    expect(discovering).not.toContain("/var/run/secrets");
  });

  it("finds all targets, and all are up", async () => {
    const { servers, nodes } = cluster;
    const wanted: Record<string, number> = {
      apiserver: servers.length,
      etcd: servers.length,
      "kube-scheduler": servers.length,
      "kube-controller-manager": servers.length,
      "kube-state-metrics": servers.length,
      nats: servers.length,
      kubelet: 4 * nodes.length,
      "kube-proxy": nodes.length,
      coredns: nodes.length,
      "kubernetes-pods": 1,
    };
    await eventually("all targets are up", async () => {
      const targets = await prometheus.targets();
      expect(targets.filter(({ health }) => health !== "up")).toEqual([]);
      const counts: Record<string, number> = {};
      for (const { job } of targets) counts[job] = (counts[job] ?? 0) + 1;
      expect(counts).toEqual(wanted);
    });
    await eventually("the pod's sample is stored", async () => {
      expect((await prometheus.query("demo_orders_total"))[0]?.metric).toMatchObject({ namespace: NS, pod: "data-0" });
    });
  });

  it("reads all series of the documented table", async () => {
    for (const { address } of cluster.nodes) {
      const resolver = new Resolver();
      resolver.setServers([address]);
      await resolver.resolve4("kubernetes.default.svc.cluster.local");
    }
    const rows = readFileSync(join(HERE, "expected-series.tsv"), "utf8").trim().split("\n").slice(1);
    expect(rows.length).toBeGreaterThan(150);
    await eventually("no promised series is empty", async () => {
      const wrong = await Promise.all(
        rows.map(async (row) => {
          const [job = "", name = "", there, why = ""] = row.split("\t");
          if (there !== "present") return why.length > 10 ? [] : [`${name}: absent without a reason`];
          const [jobName, path] = job.split(" ");
          const selector = `${name}{job="${jobName}"${path === undefined ? "" : `,metrics_path="${path}"`}}`;
          return (await prometheus.query(`count(${selector})`)).length === 0 ? [selector] : [];
        }),
      );
      expect(wrong.flat()).toEqual([]);
    });
    // Only the leader exports object state metrics, so no series is duplicated.
    expect(await prometheus.query("count by (__name__, namespace, pod) (kube_pod_info) > 1")).toEqual([]);
  });

  it("has data for all panels of all dashboards", async () => {
    const dir = join(ROOT, "deploy/grafana");
    const boards = readdirSync(dir).filter((file) => file.endsWith(".json"));
    expect(boards).toHaveLength(4);
    await eventually("no query is empty", async () => {
      const empty: string[] = [];
      for (const file of boards) {
        for (const panel of JSON.parse(readFileSync(join(dir, file), "utf8")).panels as Any[]) {
          for (const { expr } of panel.targets) {
            if ((await prometheus.query(expr)).length === 0) empty.push(`${file}: ${panel.title}: ${expr}`);
          }
        }
      }
      expect(empty).toEqual([]);
    });
  });

  it("fires no alert in a healthy cluster", async () => {
    await fires([]);
  });
});

describe("the alerts", () => {
  // Undo faults after a failed test too, as they would affect the next one.
  afterEach(async () => {
    for (const one of undo.splice(0).toReversed()) await one();
  });

  it("fire for six simultaneous faults, each with its object", async () => {
    const now = await settledStatus();
    // Killing a server also stops its NATS, so freeze NATS on a different one. Spare the leader to avoid extra alerts.
    const leaders = new Set([now.servers.find(({ leader }) => leader)?.name, now.elections["controllers"]]);
    const [killed, ...others] = now.servers.filter(({ name }) => !leaders.has(name));
    const frozen = others[0] ?? now.servers.find(({ name }) => name !== killed!.name)!;
    const pvc = await getJson("pvc", "disk-data-0", "-n", NS);
    const volume = await getJson("pv", pvc.spec.volumeName);
    const node = now.nodes.find(({ name }) => name !== home.name)!.name;
    undo.push(await fillVolume(volume.spec.local.path));
    undo.push(await freeze(frozen.pids.nats));
    await applyText(faulty(home.name));
    undo.push(() => kubectl("delete", "-n", NS, "pod/crashing", "deployment/stuck", "--wait=false"));
    undo.push(() => Promise.all([triOk("host", "start", killed!.name), triOk("host", "start", node)]));
    await Promise.all([triOk("host", "kill", killed!.name), triOk("host", "kill", node)]);
    await fires(
      [
        "Health application/crashing",
        "Health application/stuck",
        `NATSDown ${frozen.address}:7777`,
        `NodeNotReady ${node}`,
        `StoreMemberDown ${killed!.address}:2382`,
        "VolumeFull disk-data-0",
      ],
      /^Health /,
    );
  });

  it("fire for one slow disk, and for a slow API with two", async () => {
    const followers = (await settledStatus()).servers.filter(({ leader }) => !leader);
    const writes = await writeStream(NS);
    undo.push(() => writes.stop());
    const [one, two] = followers;
    undo.push(await slowSyncs(one!.pids.store, 0.6));
    // Requests to that member's apiserver are delayed too, so latency alerts are allowed.
    await fires([`StoreFsyncSlow ${one!.address}:2382`], /^APILatency|^Health /);
    await undo.pop()!();
    for (const { pids } of [one!, two!]) undo.push(await slowSyncs(pids.store, 1.5));
    const slow = [one!, two!].map(({ address }) => `StoreFsyncSlow ${address}:2382`);
    await fires([...slow, "APILatency POST"], /^APILatency|^Health /);
  });

  it("fire for a missing leader and for API errors", async () => {
    const servers = (await settledStatus()).servers;
    const [left, ...stopped] = servers.toSorted((a, b) => Number(b.leader) - Number(a.leader));
    // Each request fails only after a long timeout, so several run in parallel.
    const writes = await Promise.all(Array.from({ length: 8 }, () => writeStream(NS)));
    undo.push(() => Promise.all(writes.map((one) => one.stop())));
    for (const { pids } of stopped) undo.push(await freeze(pids.store));
    await fires(
      [
        "APIErrors",
        `StoreNoLeader ${left!.address}:2382`,
        ...stopped.map(({ address }) => `StoreMemberDown ${address}:2382`),
      ],
      /^APILatency|^Health /,
    );
  });
});

/** Returns manifests for a crash-looping pod on `node` and a rollout whose pods are unschedulable. */
const faulty = (node: string): string => `
apiVersion: v1
kind: Pod
metadata: { name: crashing, namespace: ${NS} }
spec:
  nodeSelector: { kubernetes.io/hostname: ${node} }
  containers: [{ name: c, image: "trireme.local/hello:1", command: [busybox, "false"] }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: stuck, namespace: ${NS} }
spec:
  replicas: 1
  progressDeadlineSeconds: 2
  selector: { matchLabels: { app: stuck } }
  template:
    metadata: { labels: { app: stuck } }
    spec:
      containers: [{ name: c, image: "trireme.local/hello:1", resources: { requests: { cpu: "10000" } } }]
`;
