/** Groups problems by their cause, and selects the actions that can help. It reads ids and objects, never texts. */
import {
  HOSTNAME_LABEL,
  type HealthReport,
  type Node,
  type PersistentVolume,
  type Project,
  findCondition,
  isNodeReady,
} from "@trireme/api";
import { isOverloaded } from "@trireme/diagnosis";
import { CLUSTER_NAMESPACE, type Problem, laterChange, suspectRelease, verdictOf } from "@trireme/health";
import { CRONJOBS } from "./kinds.ts";
import { type ProjectView, type Workload, hasRollouts } from "./projects.ts";
import { isProblem, nodeStatus } from "./status.ts";

export type Action =
  | { readonly type: "restart" | "run"; readonly workload: Workload }
  | { readonly type: "rollback"; readonly namespace: string; readonly revision: number }
  | { readonly type: "backup"; readonly namespace: string }
  | { readonly type: "recover"; readonly node: string };

/** A problem with the objects that it is about. */
export interface Entry extends Problem {
  /** The id of the problem that explains it. */
  readonly cause: string | undefined;
  readonly project: ProjectView | undefined;
  /** The workloads of the project that it impairs. */
  readonly workloads: readonly Workload[];
  /** The Project, if it is about a release. */
  readonly record: Project | undefined;
  /** The release that it has followed, if nothing else explains it and no other change came later. */
  readonly suspect: ReturnType<typeof suspectRelease>;
  /** Whether too many requests cause it. */
  readonly isOverload: boolean;
  /** Set if it is about a node that is lost. Only that node has the data of the volumes. */
  readonly lost: { readonly node: string; readonly volumes: readonly PersistentVolume[] } | undefined;
}

export interface Incident {
  /** The cause, or its first effect if the user cannot see the cause. */
  readonly lead: Entry;
  readonly effects: readonly Entry[];
  readonly isCritical: boolean;
  readonly actions: readonly Action[];
}

export interface Facts {
  readonly reports: readonly HealthReport[];
  readonly projects: readonly ProjectView[];
  readonly records: readonly Project[];
  readonly nodes: readonly Node[];
  readonly volumes: readonly PersistentVolume[];
}

type Losses = ReadonlyMap<string, readonly PersistentVolume[]>;

/** The workloads of one problem that get buttons and evidence, each with requests of its own. */
const MAX_WORKLOADS = 2;

export const keyOf = ({ namespace, id }: Pick<Problem, "namespace" | "id">): string => `${namespace}/${id}`;

/** Returns one incident for each cause, the critical ones first. */
export function incidentsOf(facts: Facts): Incident[] {
  const losses = lossesOf(facts);
  const reported = verdictOf(facts.reports).problems;
  const keys = new Set(reported.map(keyOf));
  const problems = [...reported, ...nodeProblems(facts.nodes, losses).filter((one) => !keys.has(keyOf(one)))];
  const entries = new Map(problems.map((one) => [keyOf(one), entryOf(one, facts, losses)]));
  const rootOf = (key: string, seen: readonly string[]): string => {
    const { cause, namespace } = entries.get(key) ?? {};
    if (cause === undefined || seen.includes(key)) return key;
    const own = `${namespace}/${cause}`;
    return rootOf(entries.has(own) ? own : `${CLUSTER_NAMESPACE}/${cause}`, [...seen, key]);
  };
  return [...Map.groupBy(entries.values(), (one) => rootOf(keyOf(one), []))]
    .map(([root, group]): Incident => {
      const lead = group.find((one) => keyOf(one) === root) ?? group[0]!;
      const effects = group.filter((one) => one !== lead);
      const actions = [lead, ...effects].flatMap(actionsOf);
      return {
        lead,
        effects,
        isCritical: group.some(({ severity }) => severity === "Critical"),
        actions: [...new Map(actions.map((one) => [labelOf(one), one])).values()],
      };
    })
    .toSorted((a, b) => Number(b.isCritical) - Number(a.isCritical));
}

/** Returns the volumes of each node that is not ready, and of each removed node that still has some. */
function lossesOf({ nodes, volumes }: Facts): Losses {
  const pinned = volumes.filter(({ spec, status }) => status?.phase === "Bound" && spec.nodeAffinity);
  const losses = Map.groupBy(pinned, ({ metadata }) => metadata.labels?.[HOSTNAME_LABEL] ?? "");
  losses.delete("");
  for (const node of nodes) {
    const { name } = node.metadata;
    if (isNodeReady(node)) losses.delete(name);
    else losses.set(name, losses.get(name) ?? []);
  }
  return losses;
}

/** Returns what the nodes themselves show. Their alerts come later, and not at all without the controllers. */
function nodeProblems(nodes: readonly Node[], losses: Losses): Problem[] {
  const base = { namespace: CLUSTER_NAMESPACE, severity: "Warning", since: "" } as const;
  const present = nodes.flatMap((node): Problem[] => {
    const { name } = node.metadata;
    const status = nodeStatus(node);
    if (!isProblem(status)) return [];
    const id = `${status.label === "DiskPressure" ? "disk" : "node"}/${name}`;
    if (isNodeReady(node)) return [{ ...base, id, summary: `node ${name} reports ${status.label}` }];
    const since = findCondition(node.status, "Ready")?.lastTransitionTime ?? "";
    return [{ ...base, id, since, summary: `node ${name} is not ready` }];
  });
  const removed = [...losses.keys()].filter((name) => !nodes.some(({ metadata }) => metadata.name === name));
  return [
    ...present,
    ...removed.map((name) => ({
      ...base,
      id: `node/${name}`,
      summary: `node ${name} is removed, but still has volumes`,
    })),
  ];
}

function entryOf(problem: Problem, facts: Facts, losses: Losses): Entry {
  const { projects, records, reports } = facts;
  const [type, name = ""] = problem.id.split("/");
  const isSubject = ({ kind, object }: Workload): boolean => kind === CRONJOBS && object.metadata.name === name;
  const project = projects.find(
    (one) =>
      one.namespace === problem.namespace &&
      (type === "job"
        ? one.workloads.some(isSubject)
        : ["application", "release"].includes(type!) && one.name === name),
  );
  const impaired = (project?.workloads ?? []).filter((one) =>
    type === "job" ? isSubject(one) : type === "application" && (isProblem(one.status) || one.status.label === "Slow"),
  );
  const report = reports.find(({ metadata }) => metadata.name === problem.namespace);
  const alert = report?.alerts?.find(({ id }) => id === problem.id);
  // An alert names a lost node only once that has an alert too, which is some seconds after the outage.
  const [node] = impaired.flatMap((one) => lostNodeOf(one, losses) ?? []);
  const cause = alert?.cause ?? (node && `node/${node}`);
  const record = records.find(({ metadata }) => metadata.namespace === problem.namespace);
  // A release that fails only the requests of visitors has succeeded, so its status has no problems.
  const isInStatus = type === "release" && !["Succeeded", "Recovered"].includes(record?.status?.phase ?? "");
  const volumes = type === "node" ? losses.get(name) : undefined;
  const isOverload = type === "application" && isOverloaded(report?.applications?.find((one) => one.name === name));
  const isExplained = isInStatus || isOverload || cause !== undefined;
  return {
    ...problem,
    cause,
    isOverload,
    project,
    workloads: impaired.slice(0, MAX_WORKLOADS),
    record: isInStatus ? record : undefined,
    suspect: project && record && !isExplained ? suspectOf(problem, project, record, facts) : undefined,
    lost: volumes && { node: name, volumes },
  };
}

function suspectOf({ since }: Problem, project: ProjectView, record: Project, { volumes }: Facts): Entry["suspect"] {
  const running = project.workloads.map(({ object, pods }) => ({ object, pods: pods.map(({ pod }) => pod) }));
  // The clock of the browser may be behind.
  if (laterChange(record, running, volumes, Infinity)) return undefined;
  return suspectRelease({ project: record }, project.name, since);
}

/** Returns the lost node that has a pod of a workload, unless that pod is replaced. */
function lostNodeOf({ pods, wanted }: Workload, losses: Losses): string | undefined {
  const lost = pods.filter(({ pod }) => losses.has(pod.spec.nodeName ?? ""));
  const serving = pods.filter((one) => one.status.tone === "ok" && !lost.includes(one));
  return serving.length < wanted ? lost[0]?.pod.spec.nodeName : undefined;
}

function actionsOf({ id, namespace, cause, isOverload, lost, record, suspect, workloads }: Entry): Action[] {
  if (lost) return [{ type: "recover", node: lost.node }];
  if (id.startsWith("backup/")) return cause?.startsWith("node/") ? [] : [{ type: "backup", namespace }];
  // Neither a restart nor a rollback removes another cause.
  if (cause !== undefined || isOverload) return [];
  const revision = record?.status?.rollbackRevision ?? suspect?.before;
  return [
    ...workloads.flatMap((workload): Action[] => {
      if (workload.kind === CRONJOBS) return [{ type: "run", workload }];
      return hasRollouts(workload.kind) ? [{ type: "restart", workload }] : [];
    }),
    ...(revision ? [{ type: "rollback", namespace, revision } as const] : []),
  ];
}

/** Returns the text of an action's button. Three dots announce a question. */
export function labelOf(action: Action): string {
  if (action.type === "recover") return `Recover ${action.node}…`;
  if (action.type === "backup") return `Back up ${action.namespace} now`;
  if (action.type === "rollback") return `Roll back to revision ${action.revision}…`;
  const { name } = action.workload.object.metadata;
  return action.type === "run" ? `Run ${name} now…` : `Restart ${name}…`;
}

/** Whether an incident is about a project, or about the rest of a namespace that has the project's name. */
export function affects({ lead, effects }: Incident, { namespace, name }: ProjectView): boolean {
  return [lead, ...effects].some((one) => one.namespace === namespace && (one.project?.name ?? namespace) === name);
}
