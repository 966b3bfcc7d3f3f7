import type { Node, PersistentVolume, Pod } from "@trireme/api";
import {
  LOCAL_PATH_PROVISIONER,
  MAX_LOSS,
  NODE_SHUT_DOWN,
  ONE_OFF,
  PRIMARY_LABELS,
  WARM_UP_SECONDS,
  scopeLabels,
} from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { claim } from "../shared/ownership.ts";
import { type EndpointSources, endpointGroups } from "./pod-endpoints.ts";

const pod: Pod = {
  metadata: { name: "web-run", labels: { app: "web", [ONE_OFF]: "1" } },
  spec: { containers: [] },
  status: { podIP: "10.244.0.5" },
};

it.each([
  [{ app: "web" }, false],
  [{ [ONE_OFF]: "1" }, true],
])("publishes a pod of tri run only in its own Service: %j", (selector, ready) => {
  const service = { metadata: { name: "web" }, spec: { selector, publishNotReadyAddresses: true } };
  const { groups } = endpointGroups({ service, pods: [pod], nodeOf: () => undefined, now: 0 });
  expect(groups).toMatchObject([{ endpoints: [{ conditions: { ready } }] }]);
});

it.each([
  ["a manifest", true, {}],
  ["a compose file", false, { [WARM_UP_SECONDS]: "6" }],
])("publishes the pod of %s on a lost node: %s", (_, ready, annotations) => {
  const service = { metadata: { name: "web" }, spec: { publishNotReadyAddresses: true } };
  const lost = { metadata: { name: "n" }, status: { conditions: [{ type: "Ready", status: "Unknown" }] } };
  const pods = [{ ...pod, metadata: { name: "web-0", annotations } }];
  const { groups } = endpointGroups({ service, pods, nodeOf: () => lost, now: 0 });
  expect(groups).toMatchObject([{ endpoints: [{ conditions: { ready } }] }]);
});

it("lets no workload adopt a pod of tri run", () => {
  expect(claim({ metadata: { name: "web" } }, { matchLabels: { app: "web" } }, [pod]).adopt).toEqual([]);
});

it.each([
  ["serves before its probe passes", "True", "db-0", 5, true],
  ["serves on a silent node while it renews the lock", "Unknown", "db-0", 11, true],
  ["does not serve on a silent node without a renewal", "Unknown", "db-0", 9, false],
  ["does not serve without the lock", "True", "db-1", 11, false],
  ["does not serve once its generation has ended", "True", undefined, 11, false],
])("the primary of a database %s", (_, status, leader, renewedAt, serving) => {
  const labels = { ...PRIMARY_LABELS, ...scopeLabels("db-g1") };
  const lock = { metadata: { name: "db-g1", resourceVersion: String(renewedAt), annotations: { leader: leader! } } };
  const { groups } = endpointGroups({
    service: { metadata: { name: "db" }, spec: { selector: PRIMARY_LABELS } },
    pods: [{ ...pod, metadata: { name: "db-0", labels } }],
    nodeOf: (name) => ({
      metadata: { name, resourceVersion: "10" },
      status: { conditions: [{ type: "Ready", status }] },
    }),
    lockOf: () => (leader === undefined ? undefined : lock),
    now: 0,
  });
  expect(groups).toMatchObject([{ endpoints: [{ conditions: { ready: serving, serving } }] }]);
});

it("takes a primary out of service while its node shuts it down", () => {
  const labels = { ...PRIMARY_LABELS, ...scopeLabels("db-g1") };
  const conditions = [{ type: "DisruptionTarget", status: "True", reason: "TerminationByKubelet" }];
  const { groups } = endpointGroups({
    service: { metadata: { name: "db" }, spec: { selector: PRIMARY_LABELS } },
    pods: [{ ...pod, metadata: { name: "db-0", labels }, status: { ...pod.status, conditions } }],
    nodeOf: (name) => ({ metadata: { name }, status: { conditions: [{ type: "Ready", status: "False" }] } }),
    lockOf: (name) => ({ metadata: { name, annotations: { leader: "db-0" } } }),
    now: 0,
  });
  expect(groups).toMatchObject([{ endpoints: [{ conditions: { ready: false } }] }]);
});

describe("a pod whose node has missed its heartbeats", () => {
  const nodeWith = (status: string, reason = ""): Node => ({
    metadata: { name: "n" },
    status: { conditions: [{ type: "Ready", status, reason }] },
  });
  const podOn = (nodeName: string, status: string, reason = "", metadata = {}): Pod => ({
    metadata: { name: nodeName, ...metadata },
    spec: { nodeName, containers: [] },
    status: { podIP: "10.244.0.5", conditions: [{ type: "Ready", status, reason }] },
  });
  const silent = (metadata = {}): Pod => podOn("silent", "False", "NodeNotReady", metadata);
  const isServing = (change: Partial<EndpointSources>) =>
    endpointGroups({
      service: { metadata: { name: "web" }, spec: {} },
      pods: [silent()],
      nodeOf: (name) => nodeWith(name === "silent" ? "Unknown" : "True"),
      lockOf: (name) => ({ metadata: { name } }),
      now: 0,
      ...change,
    }).groups[0]!.endpoints[0]!.conditions!.serving;
  const taints = [{ key: "node.kubernetes.io/out-of-service", effect: "NoExecute" }];
  const annotations = { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER, [MAX_LOSS]: "2m" };
  const volume: PersistentVolume = { metadata: { name: "v", annotations }, spec: {}, status: { phase: "Bound" } };

  it.each<[string, Partial<EndpointSources>]>([
    ["as the only pod", {}],
    ["after its eviction", { pods: [silent({ deletionTimestamp: "2026-01-01T00:00:00Z" })] }],
    ["while its replacement starts", { pods: [silent(), podOn("other", "False")] }],
  ])("serves %s", (_, change) => {
    expect(isServing(change)).toBe(true);
  });

  it.each<[string, Partial<EndpointSources>]>([
    ["beside a pod that serves", { pods: [silent(), podOn("other", "True")] }],
    ["if it was not ready", { pods: [podOn("silent", "False", "ContainersNotReady")] }],
    ["as a member of a database", { pods: [silent({ labels: scopeLabels("db-g1") })] }],
    ["with a volume that continues elsewhere", { volumesOf: () => [volume] }],
    ["on a node that has returned, and may have rebooted", { nodeOf: () => nodeWith("True") }],
    ["after a shutdown", { nodeOf: () => nodeWith("Unknown", NODE_SHUT_DOWN) }],
    ["on a node that reports a fault", { nodeOf: () => nodeWith("False") }],
    ["on a node that is out of service", { nodeOf: () => ({ ...nodeWith("Unknown"), spec: { taints } }) }],
    ["on a removed node", { nodeOf: () => undefined }],
  ])("does not serve %s", (_, change) => {
    expect(isServing(change)).toBe(false);
  });
});
