import {
  type Deployment,
  type EndpointSlice,
  HOSTNAME_LABEL,
  type Node,
  type PersistentVolume,
  type Pod,
  type PodCondition,
  type Service,
} from "@trireme/api";
import {
  PORTS_CLOSED,
  PRIMARY_LABELS,
  SERVE_UNREADY,
  WARM_UP_SECONDS,
  type Wait,
  scopeLabels,
  waitOf,
} from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { endpointGroups } from "../pod-endpoints.ts";
import { decideEndpointSlices, serviceOwner } from "./decide.ts";
import { decideWait } from "./waiting.ts";

const START = Date.parse("2027-01-01T00:00:00Z");
const LABELS = { app: "web" };
const ANNOTATIONS = { [WARM_UP_SECONDS]: "6", [SERVE_UNREADY]: "true" };
const SERVICE: Service = { metadata: { name: "web", uid: "web" }, spec: { selector: LABELS } };

const workload = (replicas = 1, annotations: object = ANNOTATIONS) =>
  ({
    kind: "Deployment",
    metadata: { name: "web" },
    spec: { replicas, template: { metadata: { labels: LABELS, annotations }, spec: { containers: [] } } },
  }) as unknown as Deployment;

const holds = (type: string, reason?: string): PodCondition => ({ type, status: "True", ...(reason && { reason }) });
const READY = [holds("Ready"), holds("ContainersReady")];
const SHUTDOWN = [holds("DisruptionTarget", "TerminationByKubelet")];

function pod(number: number, conditions: PodCondition[], metadata = {}, container = {}): Pod {
  const name = `web-${number}`;
  return {
    metadata: { name, uid: name, labels: LABELS, annotations: ANNOTATIONS, ...metadata },
    spec: { nodeName: `node-${number}`, containers: [] },
    status: { podIP: `10.244.0.${number}`, conditions, containerStatuses: [{ state: { running: {} }, ...container }] },
  } as unknown as Pod;
}

const OLD = pod(1, READY);
const DELETION = { deletionTimestamp: "2027-01-01T00:00:00Z" };
const DELETED = pod(1, READY, DELETION);
const STARTING = pod(2, []);
const NEW = pod(2, READY);
const WAITS = { since: START };

/** Returns a volume on node-1. */
const folder = (operation?: object) =>
  ({
    metadata: { name: "data", labels: { [HOSTNAME_LABEL]: "node-1" } },
    spec: { local: {}, nodeAffinity: {} },
    status: { data: { operation } },
  }) as unknown as PersistentVolume;

interface Moment {
  readonly pods: readonly Pod[];
  readonly second?: number;
  readonly workloads?: readonly Deployment[];
  readonly lost?: string;
  readonly leader?: string;
  readonly cordoned?: string;
  /** The volume of all pods. */
  readonly volume?: PersistentVolume;
}

/** Writes the slices at each moment, and returns the wait that they record at the end. */
function waitAfter(...moments: readonly Moment[]): Wait {
  let slices: EndpointSlice[] = [];
  for (const { cordoned, leader = "", lost, pods, second = 0, volume, workloads = [workload()] } of moments) {
    const nodes = [
      { metadata: { name: lost }, status: { conditions: [{ type: "Ready", status: "Unknown" }] } },
      { metadata: { name: cordoned }, spec: { unschedulable: true }, status: { conditions: [holds("Ready")] } },
    ] as Node[];
    const sources = {
      service: SERVICE,
      pods,
      now: START + second * 1000,
      nodeOf: (name: string) => nodes.find(({ metadata }) => metadata.name === name),
      volumesOf: () => (volume ? [volume] : []),
      lockOf: (name: string) => ({ metadata: { name, annotations: { leader } } }),
    };
    const { groups } = endpointGroups(sources);
    const wait = decideWait({ ...sources, groups, slices, workloads: () => workloads });
    const writes = decideEndpointSlices({ owner: serviceOwner(SERVICE), groups, slices, wait });
    if (writes.length > 0) slices = writes.map(({ slice }) => slice);
  }
  return waitOf(slices);
}

describe("a wait", () => {
  it.each<[string, Moment]>([
    ["is deleted", { pods: [DELETED] }],
    ["is gone", { pods: [] }],
    ["is deleted before the next one has started", { pods: [DELETED, STARTING] }],
    ["is deleted before the next one listens", { pods: [DELETED, pod(2, [...READY, holds(PORTS_CLOSED)])] }],
    ["is stopped by its node", { pods: [pod(1, SHUTDOWN)] }],
    ["is deleted beside its volume", { pods: [DELETED], volume: folder() }],
    ["moves with its volume", { pods: [DELETED], cordoned: "node-1", volume: folder({ phase: "Stopping" }) }],
    ["is on a lost node", { pods: [pod(1, [])], lost: "node-1" }],
  ])("begins if the last pod %s", (_, moment) => {
    expect(waitAfter({ pods: [OLD] }, moment)).toEqual(WAITS);
  });

  it.each<[string, Moment]>([
    ["another pod serves", { pods: [DELETED, NEW] }],
    ["the pod fails its check", { pods: [pod(1, [])] }],
    ["the pod crashes", { pods: [pod(1, [], {}, { state: { terminated: { exitCode: 1 } } })] }],
    ["the pod of a busy node still serves", { pods: [OLD], lost: "node-1" }],
    ["the service is stopped", { pods: [DELETED], workloads: [workload(0)] }],
    ["a drain leaves its volume behind", { pods: [DELETED], cordoned: "node-1", volume: folder() }],
    ["the service is removed", { pods: [DELETED], workloads: [] }],
    ["the pod belongs to a manifest", { pods: [DELETED], workloads: [workload(1, {})] }],
  ])("does not begin if %s", (_, moment) => {
    expect(waitAfter({ pods: [OLD] }, moment)).toEqual({});
  });

  it("does not begin at the first start", () => {
    expect(waitAfter({ pods: [] }, { pods: [] }, { pods: [STARTING] })).toEqual({});
  });

  it.each<[string, Moment, Wait]>([
    ["lasts while the next pod starts", { pods: [STARTING], second: 30 }, WAITS],
    ["ends once it serves", { pods: [NEW], second: 6.5 }, { lastSeconds: 7 }],
    [
      "ends before the check of a release",
      { pods: [pod(2, [holds("ContainersReady")])], second: 2 },
      { lastSeconds: 2 },
    ],
    ["ends at its limit", { pods: [STARTING], second: 30.5 }, { lastSeconds: 31 }],
    ["ends if the next pod has crashed", { pods: [pod(2, [], {}, { restartCount: 1 })] }, {}],
    ["ends if the service is stopped", { pods: [], workloads: [workload(0)] }, {}],
    ["ends if the clock is set back", { pods: [], second: -3600 }, {}],
  ])("%s", (_, moment, wait) => {
    expect(waitAfter({ pods: [OLD] }, { pods: [DELETED] }, moment, moment)).toEqual(wait);
  });

  const primary = (number: number, conditions: PodCondition[] = [], metadata = {}) =>
    pod(number, conditions, { labels: { ...PRIMARY_LABELS, ...scopeLabels("db-g1") }, ...metadata });

  it.each<[string, Moment]>([
    ["the end of a primary's lock", { pods: [primary(1)] }],
    ["the deletion of a primary", { pods: [primary(1, READY, DELETION)], leader: "web-1" }],
    ["the shutdown of a primary's node", { pods: [primary(1, SHUTDOWN)], leader: "web-1" }],
  ])("lasts from %s until another member has the lock", (_, moment) => {
    const before = [{ pods: [primary(1)], leader: "web-1" }, moment];
    expect(waitAfter(...before)).toEqual(WAITS);
    expect(waitAfter(...before, { pods: [primary(2)], leader: "web-2", second: 3 })).toEqual({ lastSeconds: 3 });
  });
});
