/**
 * Goal: a node protects itself and its pods as kubelet does: it rejects pods that do not fit, restarts a container
 * whose image changed, evicts pods under pressure, and terminates them in order before it is powered off. Method: all
 * pods are created at once; then each is checked. The eviction threshold is raised above the machine's available
 * resources.
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { apiRequest } from "../api-request.ts";
import {
  type Any,
  adminCredentials,
  applyText,
  ensureCluster,
  freshNamespace,
  getJson,
  isReady,
  kubectl,
  leaveNamespace,
  livePods,
  triOk,
} from "../cluster.ts";
import { eventually, expectThat } from "../process.ts";

const NS = "duties91";
const IMAGE = "trireme.local/hello:1";
const FOREVER = "trap 'exit 0' TERM; busybox sleep 1000 & wait";
const DONGLE = "example.com/dongle";
const LOW = { priorityClassName: "low91" };

function pod(name: string, spec: Any = {}, container: Any = {}, script = FOREVER): Any {
  const containers = [{ name: "c", image: IMAGE, command: ["busybox", "sh", "-c", script], ...container }];
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name, namespace: NS },
    spec: { terminationGracePeriodSeconds: 5, containers, ...spec },
  };
}

const sysctl = (name: string): Any => ({ securityContext: { sysctls: [{ name, value: "8000" }] } });
const dongle = { resources: { limits: { [DONGLE]: "1" } } };
const hostPort = { ports: [{ containerPort: 80, hostPort: 8091 }] };
const apply = (items: readonly Any[]): Promise<string> => {
  return applyText(JSON.stringify({ apiVersion: "v1", kind: "List", items }));
};
const podOf = (name: string): Promise<Any> => getJson("pod", name, "-n", NS);

async function eventsOf(name: string): Promise<string[]> {
  const { items } = await getJson("events", "-n", NS);
  const own = items.filter((one: Any) => one.involvedObject.name === name);
  return own.map((one: Any) => `${one.reason}: ${one.message}`);
}

async function settings(data: Record<string, string | null>): Promise<void> {
  const path = "/api/v1/namespaces/kube-system/configmaps/trireme-settings";
  await patch(path, { data });
}

async function patch(path: string, body: Any): Promise<void> {
  const { server, ...identity } = await adminCredentials();
  const headers = { "content-type": "application/merge-patch+json" };
  const response = await apiRequest(server, identity, { method: "PATCH", path, body, headers });
  expectThat(response.status === 200, `PATCH ${path}: ${response.status} ${JSON.stringify(response.body)}`);
}

let nodes: readonly string[];
let last: string;

beforeAll(async () => {
  nodes = (await ensureCluster()).nodes.map(({ name }) => name);
  last = nodes.at(-1)!;
  const [first] = nodes;
  await freshNamespace(NS);
  await settings({ "pods.allowed-unsafe-sysctls": "kernel.msg*" });
  await patch(`/api/v1/nodes/${first}/status`, { status: { capacity: { [DONGLE]: "1" } } });
  const priority = {
    apiVersion: "scheduling.k8s.io/v1",
    kind: "PriorityClass",
    metadata: { name: "low91" },
    value: -9,
  };
  const second = { name: "d", image: IMAGE, command: ["busybox", "sh", "-c", FOREVER] };
  const changed = pod("changed", { restartPolicy: "Never" });
  changed.spec.containers.push(second);
  const orphan =
    "busybox sh -c 'busybox sleep 0.1 & true'; busybox sleep 1; busybox grep -l zombie /proc/[0-9]*/status";
  await apply([
    priority,
    changed,
    pod("port-a", { nodeName: first }, hostPort),
    pod("port-b", { nodeName: first }, hostPort),
    pod("sysctl-allowed", sysctl("kernel.msgmax"), {}, `busybox cat /proc/sys/kernel/msgmax; ${FOREVER}`),
    pod("sysctl-forbidden", sysctl("net.core.somaxconn")),
    pod("elsewhere", { nodeName: first, nodeSelector: { "kubernetes.io/hostname": "other" } }),
    pod("dongle-a", {}, dongle),
    pod("logging", { nodeName: first }, {}, `echo shipped; ${FOREVER}`),
    pod(
      "shipper",
      { nodeName: first, volumes: [{ name: "logs", hostPath: { path: "/var/log" } }] },
      { volumeMounts: [{ name: "logs", mountPath: "/var/log" }] },
    ),
    pod("orphans", { shareProcessNamespace: true }, {}, `${orphan}; echo checked; ${FOREVER}`),
  ]);
});
afterAll(async () => {
  await settings({
    "pods.allowed-unsafe-sysctls": null,
    "nodes.eviction-hard": null,
    "nodes.eviction-pressure-transition-seconds": null,
  });
  await patch(`/api/v1/nodes/${nodes[0]}/status`, { status: { capacity: { [DONGLE]: null } } });
  // The example's evicted and terminated pods remain in phase Failed.
  await kubectl("delete", "pods", "--field-selector=status.phase=Failed", "--wait=false");
  await kubectl("delete", "priorityclass", "low91", "--ignore-not-found", "--wait=false");
  await leaveNamespace(NS);
});

const running = (name: string): Promise<Any> =>
  eventually(`pod ${name} is ready`, async () => {
    const found = await podOf(name);
    expectThat(isReady(found), JSON.stringify(found.status));
    return found;
  });
const failed = (name: string): Promise<Any> =>
  eventually(`pod ${name} fails`, async () => {
    const { status } = await podOf(name);
    expectThat(status?.phase === "Failed", JSON.stringify(status));
    return status;
  });

describe("a node", () => {
  it("restarts only the container whose image changed", async () => {
    await running("changed");
    await kubectl("set", "image", "pod/changed", "c=trireme.local/hello:2", "-n", NS);
    const { status } = await eventually("the container restarts", async () => {
      const found = await podOf("changed");
      expectThat(found.status.containerStatuses[0].restartCount === 1 && isReady(found), JSON.stringify(found.status));
      return found;
    });
    expect(status.containerStatuses[1].restartCount).toBe(0);
    await eventually("the events", async () => {
      expect(await eventsOf("changed")).toEqual(
        expect.arrayContaining([
          "Created: Created container: c",
          "Killing: Container c definition changed, will be restarted",
        ]),
      );
    });
  });

  it("keeps extended resources, which the scheduler counts", async () => {
    expect((await running("dongle-a")).spec.nodeName).toBe(nodes[0]);
    await apply([pod("dongle-b", {}, dongle)]);
    await eventually("the second pod is unschedulable", async () => {
      const { status } = await podOf("dongle-b");
      expect(status.conditions?.[0]?.message).toContain(`Insufficient ${DONGLE}`);
    });
    await kubectl("delete", "pod", "dongle-b", "-n", NS, "--wait=false");
  });

  it("removes orphans in a shared process namespace", async () => {
    await eventually("the check of processes", async () => {
      expect(await kubectl("logs", "orphans", "-n", NS)).toBe("checked\n");
    });
  });

  it("provides the logs of its pods in /var/log", async () => {
    await running("shipper");
    const script = `busybox cat /var/log/containers/logging_${NS}_c-*.log /var/log/pods/${NS}_logging_*/c/0.log`;
    await eventually("the shipper reads the log", async () => {
      const text = await kubectl("exec", "shipper", "-n", NS, "--", "busybox", "sh", "-c", script);
      expect(text.match(/ stdout F shipped$/gm)).toHaveLength(2);
    });
  });

  it("rejects pods that it cannot run, with kubelet's reason", async () => {
    const taken = await eventually("one of two pods gets the port", async () => {
      const pods = await Promise.all(["port-a", "port-b"].map(podOf));
      expectThat(pods.some(isReady), "none is ready");
      return pods.find((one) => !isReady(one)).metadata.name as string;
    });
    for (const [name, reason, message] of [
      ["sysctl-forbidden", "SysctlForbidden", 'forbidden sysctl: "net.core.somaxconn" not allowlisted'],
      ["elsewhere", "NodeAffinity", "node(s) didn't match Pod's node affinity/selector"],
      [taken, "NodePorts", "node(s) didn't have free ports for the requested pod ports"],
    ] as const) {
      const status = await failed(name);
      expect(status).toMatchObject({ reason, message: expect.stringContaining(message) });
      await eventually("the event exists", async () => expect((await eventsOf(name)).join("\n")).toContain(reason));
    }
    await running("sysctl-allowed");
    expect(await kubectl("logs", "sysctl-allowed", "-n", NS)).toBe("8000\n");
  });

  it("evicts pods by priority under pressure, and accepts new ones afterwards", async () => {
    const victims = nodes.map((nodeName) => `victim-${nodeName}`);
    await apply(nodes.map((nodeName) => pod(`victim-${nodeName}`, { nodeName, ...LOW })));
    await Promise.all(victims.map(running));
    await settings({
      "nodes.eviction-hard": "memory.available<100%",
      "nodes.eviction-pressure-transition-seconds": "1",
    });
    const statuses = await Promise.all(victims.map(failed));
    // Wait for the taints: a node reports pressure only after it starts evicting, and a late report would reject the
    // next test's pods.
    await eventually("all nodes are tainted", async () => {
      for (const { spec } of (await getJson("nodes")).items) {
        expect(spec.taints).toContainEqual(expect.objectContaining({ key: "node.kubernetes.io/memory-pressure" }));
      }
    });
    await settings({ "nodes.eviction-hard": null });
    for (const status of statuses) {
      expect(status).toMatchObject({ reason: "Evicted", message: expect.stringContaining("low on resource: memory") });
    }
    await eventually("the taints are removed", async () => {
      const taints = (await getJson("nodes")).items.flatMap(({ spec }: Any) => spec.taints ?? []);
      expectThat(taints.length === 0, JSON.stringify(taints));
    });
  });

  it("terminates its pods in order before it is powered off, and starts again", async () => {
    const slow = "trap 'busybox sleep 2; exit 0' TERM; busybox sleep 1000 & wait";
    await apply([pod("first", { nodeName: last, ...LOW }, {}, slow), pod("second", { nodeName: last })]);
    await Promise.all(["first", "second"].map(running));
    await triOk("host", "shutdown", last);
    const [first, second] = await Promise.all(["first", "second"].map(failed));
    for (const status of [first, second]) {
      expect(status).toMatchObject({ reason: "Terminated", message: expect.stringContaining("node shutdown") });
    }
    const endOf = ({ containerStatuses: [one] }: Any): number => Date.parse(one.state.terminated.finishedAt);
    expect(endOf(second)).toBeGreaterThanOrEqual(endOf(first));
    await eventually("the workloads run on other nodes", async () => {
      const pods = (await livePods("app=hello")).filter(({ status }) => status.phase !== "Failed");
      expectThat(pods.length > 0 && pods.every((one) => isReady(one) && one.spec.nodeName !== last), "not replaced");
    });
    await triOk("host", "start", last);
    await eventually("the node is ready", async () => expectThat(isReady(await getJson("node", last)), "not ready"));
  });
});
