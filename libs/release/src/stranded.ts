/**
 * What a node that is down means for the commands of a project. Pure. The project's pods are the main evidence, because
 * a tenant may not read nodes.
 */
import {
  type Deployment,
  type KubeObject,
  type Pod,
  type ProjectProblem,
  claimsOf,
  controllerOf,
  isPodReady,
  jsonEqual,
  labelSelectorMatches,
  podTemplateOf,
} from "@trireme/api";
import {
  DEPENDS_ON,
  FENCING,
  parseDependencies,
  isDisposable,
  isMember,
  isOnLostNode,
  isSingleton,
  standbyCountOf,
  startsFirst,
} from "@trireme/contracts";
import { awaitsNode, isRolledOut } from "./service-state.ts";
import { dependenciesOf, dependentsOf } from "./tasks.ts";

/** The nodes that accept no new pod, by the claims whose volumes they have. */
export interface ClaimNodes {
  /** A node that was shut down has left no pod as evidence. */
  readonly lostClaims?: ReadonlyMap<string, string>;
  readonly cordonedClaims?: ReadonlyMap<string, string>;
}

/** The members of a project, and the pods of its namespace. */
export interface Running extends ClaimNodes {
  readonly members: readonly KubeObject[];
  readonly pods: readonly Pod[];
}

const lacksNode = ({ lostClaims, pods }: Running): boolean => Boolean(lostClaims?.size) || pods.some(isOnLostNode);

/** A planned apply. `after` may be absent if the object is replaced. */
interface Planned {
  readonly object: KubeObject;
  readonly result: string;
  readonly before?: KubeObject | undefined;
  readonly after?: KubeObject | undefined;
}

function podsOf(workload: KubeObject, pods: readonly Pod[]): Pod[] {
  const { selector } = (workload as Deployment).spec;
  return pods.filter((pod) => controllerOf(pod) !== undefined && labelSelectorMatches(selector, pod.metadata.labels));
}

/** Returns the node that is down, if an update of the workload would wait for it. Members have their own rule. */
function strandingNode(workload: KubeObject, { lostClaims, pods }: Running): string | undefined {
  if (workload.kind === "Job" || standbyCountOf(workload) > 0) return undefined;
  const own = podsOf(workload, pods);
  const waiting = own.filter((pod) => !pod.spec.nodeName && awaitsNode(pod));
  const [home] = waiting.flatMap(({ spec }) => claimsOf(spec)).flatMap((claim) => lostClaims?.get(claim) ?? []);
  if (home !== undefined) return home;
  const lost = own.filter(isOnLostNode);
  if (workload.kind !== "Deployment") return lost[0]?.spec.nodeName;
  const placed = own.filter((pod) => pod.spec.nodeName && !lost.includes(pod));
  const isReplaced = placed.length >= Math.max(1, (workload as Deployment).spec.replicas ?? 1);
  const mayOverlap = (pod: Pod): boolean =>
    startsFirst(workload) || (isSingleton(pod) && pod.metadata.annotations?.[FENCING] !== "true");
  return lost.find((pod) => !isDisposable(pod) && !(isReplaced && mayOverlap(pod)))?.spec.nodeName;
}

/** Returns the workloads that have a pod on a node that is down, and cannot replace it. Maps each name to that node. */
export function strandedWorkloads(running: Running): Map<string, string> {
  const stranded = new Map<string, string>();
  if (!lacksNode(running)) return stranded;
  for (const workload of running.members.filter(isRolledOut)) {
    const node = strandingNode(workload, running);
    if (node !== undefined) stranded.set(workload.metadata.name, node);
  }
  return stranded;
}

/** Likewise maps the stranded workloads without a ready pod, and their dependents that have none either. */
export function unavailableWorkloads(running: Running): Map<string, string> {
  const unavailable = new Map<string, string>();
  if (!lacksNode(running)) return unavailable;
  const idle = running.members.filter(
    (one) => isRolledOut(one) && one.kind !== "Job" && !podsOf(one, running.pods).some(isPodReady),
  );
  const stranded = strandedWorkloads({ ...running, members: idle });
  for (const [node, names] of Map.groupBy(stranded.keys(), (name) => stranded.get(name)!))
    for (const one of [...names, ...dependentsOf(names, idle)]) unavailable.set(one, node);
  return unavailable;
}

const recoveryOf = (node: string): string => `start ${node}, or run \`tri node recover ${node}\` if it is lost`;

function problem({ kind = "", metadata: { name } }: KubeObject, message: string, fix: string): ProjectProblem {
  return { id: "node-down", message, fix, kind, name };
}

/** The update of a database restarts a working member only while all others work. */
function memberProblem(database: KubeObject, pods: readonly Pod[]): ProjectProblem | undefined {
  const own = podsOf(database, pods);
  const missing = own.find(awaitsNode);
  if (missing === undefined || !own.some(isPodReady)) return undefined;
  const { name, namespace } = database.metadata;
  const node = missing.spec.nodeName;
  const cause = node ? `is on node ${node}, which is down` : "has no node";
  const repair = node ? `start or replace ${node}` : `see \`tri why ${name} -p ${namespace}\`, and provide a node`;
  return problem(
    database,
    `${name} cannot restart without an outage: its member ${missing.metadata.name} ${cause}`,
    `${repair}, or leave ${name} as it is.\nTo accept the outage, run \`tri stop ${name} -p ${namespace}\` first`,
  );
}

function strandedProblem(workload: KubeObject, node: string): ProjectProblem {
  const { name } = workload.metadata;
  const message = `the pod of ${name} cannot be replaced: it needs node ${node}, which is down`;
  return problem(workload, message, `${recoveryOf(node)}; or leave ${name} as it is`);
}

/** The old pod would stop, and the scheduler would not place the new one beside its volume. */
function cordonProblem(workload: KubeObject, { cordonedClaims, pods }: Running): ProjectProblem[] {
  const spec = podTemplateOf(workload)?.spec;
  if (spec === undefined || !["Deployment", "StatefulSet"].includes(workload.kind!)) return [];
  const [node] = claimsOf(spec).flatMap((claim) => cordonedClaims?.get(claim) ?? []);
  const isTolerated = spec.tolerations?.some(({ key }) => !key || key === "node.kubernetes.io/unschedulable");
  if (node === undefined || isTolerated || standbyCountOf(workload) > 0) return [];
  if (!podsOf(workload, pods).some(isPodReady)) return [];
  const { name } = workload.metadata;
  const message = `a new pod of ${name} would not start: its volume is on node ${node}, which is cordoned`;
  const fix = `if a drain is moving the volume, wait for its end; otherwise run \`tri node uncordon ${node}\``;
  return [problem(workload, message, `${fix}, or leave ${name} as it is`)];
}

const isRecreated = ({ before, result }: Planned): boolean =>
  result === "replaced" || before?.metadata.deletionTimestamp !== undefined;

const replacesPods = (one: Planned): boolean =>
  isRecreated(one) || !jsonEqual(one.before && podTemplateOf(one.before), one.after && podTemplateOf(one.after));

/**
 * Returns why a release must not begin: it would replace a pod that cannot be replaced until a node returns. A rollback
 * leaves such pods for later, unless it must delete their workload. `restarted` are the names of the workloads that get
 * new pods although they are unchanged.
 */
export function nodeDownProblems(
  running: Running,
  planned: readonly Planned[],
  { isRollback = false, restarted = [] }: { readonly isRollback?: boolean; readonly restarted?: readonly string[] },
): ProjectProblem[] {
  const workloads = running.members.filter(isRolledOut);
  const restarts = workloads.filter(({ metadata }) => restarted.includes(metadata.name));
  const replaced: Planned[] = [
    ...planned.filter((one) => isRolledOut(one.object) && replacesPods(one)),
    ...restarts.map((object) => ({ object, result: "restarted" })),
  ];
  const cordoned = replaced.flatMap(({ object }) => cordonProblem(object, running));
  if (cordoned.length > 0) return cordoned;
  const due = isRollback ? replaced.filter(isRecreated) : replaced;
  const stranded = strandedWorkloads(running);
  const unavailable = unavailableWorkloads(running);
  return due.flatMap((change) => {
    const { object } = change;
    const { name } = object.metadata;
    if (stranded.has(name)) return strandedProblem(object, stranded.get(name)!);
    const { service } = dependenciesOf(object).find((one) => unavailable.has(one.service)) ?? {};
    if (service !== undefined && !isRollback) {
      const node = unavailable.get(service)!;
      const message = `a new pod of ${name} would not start: it depends on ${service}, which waits for node ${node}`;
      return problem(object, message, `${recoveryOf(node)}; or remove ${service} from the depends_on of ${name}`);
    }
    const isRolling = standbyCountOf(object) > 0 && !isRecreated(change);
    return (isRolling && memberProblem(object, running.pods)) || [];
  });
}

/** Returns why a pod without a controller would wait for a node that is down: for a volume, or for a dependency. */
export function oneOffProblems(running: Running, { metadata, spec }: Pod): ProjectProblem[] {
  const causes = claimsOf(spec).flatMap((claim) => {
    const users = running.pods.filter((pod) => pod.spec.nodeName && claimsOf(pod.spec).includes(claim));
    const node = users.find(isOnLostNode)?.spec.nodeName ?? running.lostClaims?.get(claim);
    return node !== undefined && !users.some(isPodReady) ? { subject: `volume ${claim}`, node } : [];
  });
  const unavailable = unavailableWorkloads(running);
  for (const { service } of parseDependencies(metadata.annotations?.[DEPENDS_ON] ?? "") ?? [])
    if (unavailable.has(service))
      causes.push({ subject: `the dependency ${service}`, node: unavailable.get(service)! });
  return causes.map(({ node, subject }) => ({
    id: "node-down",
    message: `${subject} waits for node ${node}, which is down`,
    fix: recoveryOf(node),
  }));
}

/** Returns why workloads cannot be removed: a pod on a node that is down may still write, so it must end first. */
export function removalProblems({ members, pods }: Running): ProjectProblem[] {
  return members.filter(isRolledOut).flatMap((workload) => {
    const lost = podsOf(workload, pods).find((pod) => isOnLostNode(pod) && !isDisposable(pod) && !isMember(pod));
    if (lost === undefined) return [];
    const node = lost.spec.nodeName!;
    const message = `${workload.metadata.name} cannot be removed: its pod is on node ${node}, which is down`;
    return problem(workload, message, `${recoveryOf(node)}; \`tri stop\` ends its other pods meanwhile`);
  });
}

/** Describes what a finished release has left for the return of a node. */
export function nodeDownWarnings(running: Running): string[] {
  const waiting = new Map([...unavailableWorkloads(running), ...strandedWorkloads(running)]);
  return [...waiting].map(([name, node]) => `${name} waits for node ${node}, which is down; ${recoveryOf(node)}`);
}
