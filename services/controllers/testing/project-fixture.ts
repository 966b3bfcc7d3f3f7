/** Inputs for the pure steps of the project controller. */
import type { Deployment, KubeObject, Pod, ProjectRevision, ProjectSpec, ReleaseBaseline } from "@trireme/api";
import { COMPOSE_MANAGER, DEPENDS_ON, NAME_LABEL, WARM_UP_SECONDS } from "@trireme/contracts";
import { type Release, type ReleaseKind, type RequestedRelease, releaseIn, storedRelease } from "@trireme/release";
import type { Decision, InRelease } from "../src/workloads/project/release.ts";
import type { Live } from "../src/workloads/project/verify.ts";

export const BASELINE: ReleaseBaseline = {
  services: ["web"],
  running: [],
  unready: [],
  endpoints: [],
  holdings: { mounts: [], privileges: [] },
};

/** Returns an object that a release has applied. Its uid is `KIND/NAME`. */
export function member(kind: string, name: string, metadata = {}, content = {}): KubeObject {
  const managedFields = [{ manager: COMPOSE_MANAGER }];
  return { kind, metadata: { name, uid: `${kind}/${name}`, managedFields, ...metadata }, ...content };
}

export const ofService = (name: string) => ({ labels: { [NAME_LABEL]: name } });

/** Returns the Deployment of a compose service, which is rolled out. */
export function workload(name: string, podSpec = {}, spec = {}): KubeObject {
  const metadata = { ...ofService(name), annotations: { [WARM_UP_SECONDS]: "0" } };
  return member("Deployment", name, ofService(name), {
    apiVersion: "apps/v1",
    spec: { replicas: 1, template: { metadata, spec: { containers: [{ name }], ...podSpec } }, ...spec },
    status: { replicas: 1, updatedReplicas: 1, readyReplicas: 1, availableReplicas: 1 },
  });
}

/** Returns a workload that waits for the completion of `task`. */
export function after(task: string, object: KubeObject): KubeObject {
  const copy = structuredClone(object) as Deployment;
  Object.assign(copy.spec.template.metadata!.annotations!, { [DEPENDS_ON]: `${task}=completed` });
  return copy;
}

export function job(name: string, isComplete: boolean): KubeObject {
  const status = isComplete ? { succeeded: 1, conditions: [{ type: "Complete", status: "True" }] } : {};
  const object = {
    ...workload(name),
    apiVersion: "batch/v1",
    kind: "Job",
    metadata: member("Job", name, ofService(name)).metadata,
    status,
  };
  return object;
}

/** The published port of `web`, and its record in a baseline. */
export const SERVICE = member("Service", "web", ofService("web"), {
  spec: { type: "LoadBalancer", selector: ofService("web").labels, ports: [{ port: 80 }] },
});
export const ANSWERED = { service: "web", port: 80, host: "localhost:80", path: "/", grade: 3 } as const;

export const READY = { conditions: ["Ready", "ContainersReady"].map((type) => ({ type, status: "True" })) };
export const BROKEN = { containerStatuses: [{ name: "c", state: { waiting: { message: "exec format error" } } }] };

export function pod(name: string, status: object = READY, spec = {}, metadata = {}): Pod {
  const ownerReferences = [{ kind: "ReplicaSet", uid: `ReplicaSet/${name}`, controller: true }];
  const content = { spec: { containers: [{ name: "c" }], ...spec }, status };
  return member("Pod", name, { ...ofService(name), ownerReferences, ...metadata }, content) as Pod;
}

export function live(members: readonly KubeObject[], ...pods: Pod[]): Live {
  const replicaSets = members.flatMap(({ kind, metadata: { name, uid }, spec }: KubeObject & { spec?: unknown }) =>
    kind === "Deployment" ? member("ReplicaSet", name, { ownerReferences: [{ uid }] }, { spec }) : [],
  );
  return { members, pods, replicaSets: replicaSets as unknown as Live["replicaSets"] };
}

export const source = (revision: number) => ({ secretName: `v${revision}`, digest: `v${revision}` });

export function entry(revision: number, outcome?: "good" | "failed" | "rejected"): ProjectRevision {
  return { ...source(revision), revision, time: "", cause: "apply", ...(outcome && { outcome }) };
}

export const version = (...objects: KubeObject[]) => ({ name: "shop", objects, inactive: [], pins: {} });

/** The fields in which a release differs from the update of {@link releasing}. */
export interface Change extends Partial<Omit<RequestedRelease, "kind">> {
  readonly kind?: ReleaseKind;
  readonly returnsTo?: number;
  readonly finalMessage?: string;
}

export const ROLLBACK: Change = { kind: "Rollback" };
export const AUTOMATIC_ROLLBACK: Change = { kind: "AutomaticRollback", returnsTo: 1 };

/** Returns the release of revision 2, which changes `web`. Revision 1 is good. */
export function releasing(objects: KubeObject[], change: Change = {}, spec: ProjectSpec = {}): InRelease {
  const release = {
    kind: "Update",
    hasSuperseded: false,
    removesOrphans: false,
    step: "Verify",
    startedAt: 0,
    source: source(2),
    baseline: BASELINE,
    skipped: [],
    changed: ["web"],
    ...change,
  } as Release;
  const status = { observedGeneration: 2, revisions: [entry(1, "good"), entry(2)], release: storedRelease(release) };
  const project = { metadata: { name: "shop", generation: 2 }, spec, status };
  return { project, release, version: version(...objects), now: 0, stepMs: 0 };
}

export const checkpoint = (decision: Decision): Release | undefined => releaseIn(decision);
export const deleted = ({ deletions = [] }: Decision) => deletions.map(({ metadata }) => metadata.uid);

/** Returns the next step or the final phase, and the outcome of the latest revision. */
export function result(decision: Decision): string {
  const { step = "Done" } = checkpoint(decision) ?? {};
  const { phase, revisions } = decision.status ?? {};
  return [step === "Done" ? phase : step, revisions?.at(-1)?.outcome].join(" ").trim();
}
