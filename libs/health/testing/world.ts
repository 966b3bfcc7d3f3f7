/** Builds facts, and runs successive decisions on them. For tests only. */
import { type HealthReport, type KubeObject, type Node, type Pod, type Project, formatTime } from "@trireme/api";
import { DEPENDS_ON, PART_OF_LABEL } from "@trireme/contracts";
import type { HealthFacts, Probed, Route } from "../src/facts.ts";
import { type Memory, decideReport } from "../src/report.ts";
import { GRADE, gradeOf } from "../src/site.ts";

export const START = Date.parse("2026-01-01T14:02:00Z");
/** Returns the time that is `seconds` after the start of a test. */
export const at = (seconds: number): string => formatTime(START + 1000 * seconds);

export function node(name: string, status = "True", spec = {}): [string, Node] {
  const conditions = [{ type: "Ready", status, lastTransitionTime: at(0) }];
  return [name, { metadata: { name, creationTimestamp: at(-9000) }, spec, status: { conditions } }];
}

export function deployment(name: string, replicas = 1, dependsOn = ""): KubeObject {
  const metadata = { name, namespace: "blog", uid: name, labels: { [PART_OF_LABEL]: "blog" } };
  const template = {
    metadata: { labels: { app: name }, annotations: { [DEPENDS_ON]: dependsOn } },
    spec: { containers: [{ name }] },
  };
  return { apiVersion: "apps/v1", kind: "Deployment", metadata, spec: { replicas, template } } as KubeObject;
}

/** Returns a pod of a Deployment. `container` is the status of its container; the default is one that has long run. */
export function pod(service: string, nodeName: string | undefined, container: object = {}, since = -600): Pod {
  const status = { name: service, ready: true, state: { running: { startedAt: at(since) } }, ...container };
  return {
    kind: "Pod",
    metadata: {
      name: `${service}-1-${nodeName}`,
      namespace: "blog",
      creationTimestamp: at(since),
      labels: { "pod-template-hash": "1" },
      ownerReferences: [{ kind: "ReplicaSet", name: `${service}-1`, controller: true }],
    },
    spec: { nodeName, restartPolicy: "Always", containers: [{ name: service }] },
    status: {
      phase: "Running",
      conditions: [{ type: "Ready", status: status.ready ? "True" : "False", lastTransitionTime: at(since) }],
      containerStatuses: [status],
    },
  } as unknown as Pod;
}

export const CREATING = { ready: false, state: { waiting: { reason: "ContainerCreating" } } };
const CRASH = { terminated: { exitCode: 3, reason: "Error", startedAt: at(-3), finishedAt: at(-1) } };
export const BACKING_OFF = {
  ready: false,
  restartCount: 2,
  state: { waiting: { reason: "CrashLoopBackOff" } },
  lastState: CRASH,
};
export const BETWEEN_CRASHES = { restartCount: 2, lastState: CRASH };

export function route(statuses: number[], traffic?: Route["traffic"], probe: Partial<Probed> = {}): Route {
  const visits = statuses.map((status) => ({ status, grade: gradeOf(status) }));
  const probes = [{ path: "/", visits, required: GRADE.answer, ...probe }];
  return { service: "web", selector: { app: "web" }, traffic, probes };
}

export function project(phase: string, status: object = {}): Project {
  const isFinished = !phase.endsWith("ing") && phase !== "RollingBack";
  const conditions = [{ type: "Finished", status: isFinished ? "True" : "False", lastTransitionTime: at(0) }];
  return {
    metadata: { name: "blog", generation: 1 },
    spec: {},
    status: { observedGeneration: 1, phase, conditions, ...status },
  } as Project;
}

/** A namespace with the services web and db, which work. */
export class World {
  report: HealthReport = { metadata: { name: "blog" } };
  /** Each alert that has begun, as `id` or `id<cause`. */
  readonly begun: string[] = [];
  private memory: Memory | undefined;
  private facts: HealthFacts = {
    namespace: "blog",
    now: START,
    workloads: [deployment("web", 1, "db"), deployment("db")],
    pods: [pod("web", "node2"), pod("db", "node1")],
    replicaSets: [],
    claims: [],
    volumes: [],
    events: [],
    backups: [],
    clones: [],
    autoscalers: [],
    loads: [],
    routeFaults: [],
    certificates: [],
    servedHosts: [],
    clusterAlerts: [],
    routes: [route([200])],
    evidence: new Map(),
    nodes: new Map([node("node1"), node("node2")]),
  };

  get seconds(): number {
    return (this.facts.now - START) / 1000;
  }

  /** The state of the first application, with its reason. */
  get state(): string {
    const { state, reason } = this.report.applications?.[0] ?? {};
    return [state, reason].filter(Boolean).join(": ");
  }

  /** Changes facts and lets time pass. Like the controller, it decides again only at the times that it is given. */
  run(seconds: number, change: Partial<HealthFacts> = {}): this {
    const end = this.facts.now + 1000 * seconds;
    this.facts = { ...this.facts, ...change };
    for (let now = this.facts.now; now <= end;) {
      const decision = decideReport({ ...this.facts, now }, this.report, this.memory);
      const { applications, alerts, probation, safeguards, memory, wakeAt } = decision;
      for (const { id, cause } of alerts)
        if (!this.report.alerts?.some((one) => one.id === id)) this.begun.push(cause ? `${id}<${cause}` : id);
      const { metadata } = this.report;
      this.report = { metadata, applications, alerts, safeguards, ...(probation && { probation }) };
      this.memory = memory;
      now = wakeAt;
    }
    this.facts = { ...this.facts, now: end };
    return this;
  }

  changeLeader(): this {
    this.memory = undefined;
    return this;
  }
}
