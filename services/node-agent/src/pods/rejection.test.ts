import type { Node, Pod } from "@trireme/api";
import { inLinearTime } from "@trireme/fixtures";
import { describe, expect, it } from "vitest";
import { rejectionOf } from "./rejection.ts";

const pod = (spec: object, container: object = {}): Pod => ({
  metadata: { name: "p" },
  spec: { containers: [{ name: "c", image: "i", ...container }], ...spec },
});
const node = (spec: object, status: object = {}): Node => ({
  metadata: { name: "n1", labels: { disk: "ssd" } },
  spec,
  status: { allocatable: { cpu: "1", "example.com/gpu": "1" }, ...status },
});
const under = (...types: string[]): Node => node({}, { conditions: types.map((type) => ({ type, status: "True" })) });
const taint = (effect: string): Node => node({ taints: [{ key: "maintenance", value: "", effect }] });
const requests = (amounts: object): object => ({ resources: { requests: amounts } });

const ROWS: readonly (readonly [string, Pod, Node | undefined, string | undefined])[] = [
  ["any pod", pod({}), node({}), undefined],
  ["a pod while the node is unknown", pod({ nodeSelector: { disk: "hdd" } }), undefined, undefined],
  ["a matching selector", pod({ nodeSelector: { disk: "ssd" } }), node({}), undefined],
  ["another selector", pod({ nodeSelector: { disk: "hdd" } }), node({}), "NodeAffinity"],
  ["too many CPUs", pod({}, requests({ cpu: "1100m" })), node({}), "OutOfcpu"],
  ["the overhead of its RuntimeClass", pod({ overhead: { cpu: "1100m" } }), node({}), "OutOfcpu"],
  ["an extended resource", pod({}, requests({ "example.com/gpu": "2" })), node({}), "OutOfexample.com/gpu"],
  ["a resource that the node does not report", pod({}, requests({ "example.com/fpga": "2" })), node({}), undefined],
  ["a NoSchedule taint", pod({}), taint("NoSchedule"), undefined],
  ["a NoExecute taint", pod({}), taint("NoExecute"), "TaintToleration"],
  ["a tolerated taint", pod({ tolerations: [{ operator: "Exists" }] }), taint("NoExecute"), undefined],
  [
    "an unsafe sysctl",
    pod({ securityContext: { sysctls: [{ name: "a.b", value: "" }] } }),
    node({}),
    "SysctlForbidden",
  ],
  ["memory pressure without requests", pod({}), under("MemoryPressure"), "Evicted"],
  ["memory pressure with requests", pod({}, requests({ cpu: "1m" })), under("MemoryPressure"), undefined],
  ["disk pressure with requests", pod({}, requests({ cpu: "1m" })), under("MemoryPressure", "DiskPressure"), "Evicted"],
  [
    "a disk that is only low",
    pod({}),
    node({}, { conditions: [{ type: "DiskPressure", status: "True", reason: "DiskIsLow" }] }),
    undefined,
  ],
  ["disk pressure and a critical priority", pod({ priority: 2_000_000_000 }), under("DiskPressure"), undefined],
];

describe("rejectionOf", () => {
  it.each(ROWS)("with %s", (_, subject, on, reason) => {
    const admitting = { node: on, others: [], allowedSysctls: [], isShuttingDown: false };
    expect(rejectionOf(subject, admitting)?.reason).toBe(reason);
    expect(rejectionOf(subject, { ...admitting, isShuttingDown: true })?.reason).toBe("NodeShutdown");
  });
});

it("checks resources and host ports in linear time", () => {
  const names = Array.from({ length: 10_000 }, (_, i) => [`example.com/r${i}`, "1"]);
  const sidecar = { name: "s", restartPolicy: "Always", ...requests(Object.fromEntries(names)) };
  const initContainers = [sidecar, ...Array.from({ length: 1000 }, () => ({ name: "i" }))];
  const ports = (protocol: string) => ({ ports: names.map((_, i) => ({ hostPort: i + 1, protocol })) });
  const admitting = { node: node({}), others: [pod({}, ports("UDP"))], allowedSysctls: [], isShuttingDown: false };
  expect(inLinearTime(() => rejectionOf(pod({ initContainers }, ports("TCP")), admitting))).toBeUndefined();
  expect(rejectionOf(pod({}, ports("UDP")), admitting)?.reason).toBe("NodePorts");
});
