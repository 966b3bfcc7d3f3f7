import {
  type KubeObject,
  type LabelSelector,
  NODES,
  type Node,
  PODS,
  type Pod,
  controllerOf,
  formatLabelSelector,
  isPodTerminal,
  keyOf,
  resourceForKind,
} from "@trireme/api";
import { TriremeError, errorFrom, hasCode, ignoring } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import {
  handOverOf,
  handOverPatch,
  isComposeService,
  isListening,
  msWhileLeaving,
  unsavedPaths,
} from "@trireme/contracts";

/** The flags of `kubectl drain` that select pods and control their eviction. */
export interface DrainOptions {
  readonly force?: boolean;
  readonly ignoreDaemonsets?: boolean;
  readonly deleteEmptydirData?: boolean;
  readonly disableEviction?: boolean;
  readonly podSelector?: string;
  /** In seconds. If unset or negative, the pod's own grace period applies. */
  readonly gracePeriod?: number;
  /** Pods whose deletionTimestamp is older than this many seconds are not waited for. */
  readonly skipWaitForDeleteTimeout?: number;
}

export type DrainEvent =
  | { readonly type: "evicting" | "evicted"; readonly pod: Pod }
  /** The pod replaces one that has moved, and does not serve yet. */
  | { readonly type: "starting"; readonly pod: Pod }
  /** Reported once per pod. */
  | { readonly type: "blocked"; readonly pod: Pod; readonly reason: string }
  | { readonly type: "replaced"; readonly pod: Pod; readonly replacement: Pod };

export interface DrainContext {
  readonly client: ApiClient;
  /** Wall-clock milliseconds. */
  readonly now: () => number;
  readonly sleep: (ms: number) => Promise<void>;
  /** Wall-clock time at which the drain fails with Timeout. */
  readonly deadline: number;
  readonly report: (event: DrainEvent) => void;
}

const POLL_MS = 250;
/** If a budget blocks a pod for this long, the pod moves to the end of the queue, so that others can be evicted. */
const BLOCKED_MS = 60_000;
/** How long to wait for a controller or the scheduler. Covers a change of leader, and the first backoff of a Job. */
const CONTROLLER_MS = 20_000;
/** How long a moved service may take to serve again. */
const SERVING_MS = 300_000;

/** Cordons or uncordons a node. Returns whether it changed. */
export async function setUnschedulable(client: ApiClient, name: string, unschedulable: boolean): Promise<boolean> {
  const nodes = client.resource<Node>(NODES);
  if (((await nodes.get(name)).spec?.unschedulable ?? false) === unschedulable) return false;
  await nodes.patch(name, { type: "merge", body: { spec: { unschedulable: unschedulable || null } } });
  return true;
}

/** Whether a node has the taint which shows that the control plane's caches have observed a cordon or a hand-over. */
export function isCordonObserved({ spec }: Node): boolean {
  return (spec?.taints ?? []).some(({ key }) => key === "node.kubernetes.io/unschedulable");
}

/** Returns the pods that a drain evicts, in order, and a message for each flag that it requires but lacks. */
export async function podsToDrain(
  client: ApiClient,
  node: string,
  options: DrainOptions,
): Promise<{ readonly pods: Pod[]; readonly refusals: string[] }> {
  const selectors = { fieldSelector: `spec.nodeName=${node}`, labelSelector: options.podSelector ?? "" };
  const { items } = await client.resource<Pod>(PODS).list(selectors);
  const isDaemon = (pod: Pod): boolean => controllerOf(pod)?.kind === "DaemonSet" && !isPodTerminal(pod);
  const refuse = (what: string, matches: (pod: Pod) => boolean, isAllowed = false): string[] => {
    const keys = items.filter((pod) => !isPodTerminal(pod) && matches(pod)).map(keyOf);
    return isAllowed || keys.length === 0 ? [] : [`cannot delete ${what}: ${keys.join(", ")}`];
  };
  const hasLocalData = (pod: Pod): boolean =>
    !isDaemon(pod) && !isComposeService(pod) && (pod.spec.volumes ?? []).some((one) => one.emptyDir);
  const services = items.filter((pod) => isComposeService(pod) && !isDaemon(pod) && !isPodTerminal(pod));
  return {
    pods: items
      .filter((pod) => !isDaemon(pod))
      .sort((a, b) => (b.spec.priority ?? 0) - (a.spec.priority ?? 0) || (keyOf(a) < keyOf(b) ? -1 : 1)),
    refusals: [
      ...refuse("DaemonSet-managed Pods (use --ignore-daemonsets to ignore)", isDaemon, options.ignoreDaemonsets),
      ...refuse(
        "Pods that declare no controller (use --force to override)",
        (pod) => !controllerOf(pod),
        options.force,
      ),
      ...refuse(
        "Pods with local storage (use --delete-emptydir-data to override)",
        hasLocalData,
        options.deleteEmptydirData,
      ),
      ...new Set(options.deleteEmptydirData ? [] : services.flatMap(describeLosses)),
    ],
  };
}

/** Names the files that a compose service would lose. Its file has no emptyDir, so the message does not use the word. */
function describeLosses(pod: Pod): string[] {
  return unsavedPaths(pod).map(
    ({ service, path }) =>
      `the service ${service} of ${pod.metadata.namespace} would lose its files in ${path}, which no named volume keeps` +
      " (use --delete-emptydir-data to override)",
  );
}

/**
 * Requests the hand-over of a node, and returns true once the controller has moved all that can move. Returns false if
 * no controller or no server responds, and once `isFutile` is true. Throws Timeout.
 */
export async function handOver(
  context: Omit<DrainContext, "report">,
  node: string,
  isFutile = (): boolean => false,
): Promise<boolean> {
  const nodes = context.client.resource<Node>(NODES);
  let isRequested = false;
  let isFinished = false;
  let movingAt = context.now();
  await poll(context, `the hand-over of node ${node}`, Infinity, async () => {
    try {
      const phase = handOverOf(await (isRequested ? nodes.get(node) : nodes.patch(node, handOverPatch("Requested"))));
      isRequested = true;
      if (phase === "Moving") movingAt = context.now();
      else isFinished = phase !== "Requested";
    } catch (thrown) {
      if (hasCode(thrown, "Forbidden") || hasCode(thrown, "NotFound")) throw thrown;
    }
    return isFinished || isFutile() || context.now() - movingAt >= CONTROLLER_MS;
  });
  return isFinished;
}

/**
 * Evicts the pods of a cordoned node and waits until they are gone. Each eviction waits until the replacement of the
 * previous pod is scheduled, which makes placements independent of timing and lets a simulation predict them. Throws
 * BadRequest if a flag is missing, and Timeout.
 */
export async function drainNode(context: DrainContext, node: string, options: DrainOptions): Promise<void> {
  const { client, report } = context;
  await poll(context, `the taint of node ${node}`, CONTROLLER_MS, async () =>
    isCordonObserved(await client.resource<Node>(NODES).get(node)),
  );
  const { pods, refusals } = await podsToDrain(client, node, options);
  if (refusals.length > 0) throw new TriremeError("BadRequest", refusals.join("\n"));
  const queue = pods.filter((pod) => pod.metadata.deletionTimestamp === undefined);
  const blocked = new Set<Pod>();
  while (queue.length > 0) {
    const pod = queue.shift()!;
    // A leaving pod has its replacement already.
    const siblings = msWhileLeaving(pod, context.now()) > 0 ? [] : await siblingsOf(client, pod);
    const isEvicted = await poll(context, `the eviction of pod ${keyOf(pod)}`, BLOCKED_MS, async () => {
      const reason = await evict(client, pod, options);
      if (reason === undefined) return true;
      if (!blocked.has(pod)) report({ type: "blocked", pod, reason });
      blocked.add(pod);
      return false;
    });
    if (!isEvicted) {
      queue.push(pod);
      continue;
    }
    report({ type: "evicting", pod });
    if (siblings.length > 0) await waitForReplacement(context, pod, siblings, options);
  }
  for (const pod of pods) {
    await waitUntilGone(context, pod, Infinity, options);
    report({ type: "evicted", pod });
  }
}

/**
 * Waits until the compose services of pods that have moved serve again, so that the next drain finds them running.
 * `pods` are the old pods, as they were before the drain. Throws Timeout.
 */
export async function waitUntilServing(context: DrainContext, pods: readonly Pod[]): Promise<void> {
  const bounded = { ...context, deadline: Math.min(context.deadline, context.now() + SERVING_MS) };
  for (const pod of pods.filter((one) => isComposeService(one) && isListening(one))) {
    let isReported = false;
    await poll(bounded, `the replacement of pod ${keyOf(pod)} to serve`, Infinity, async () => {
      const siblings = (await siblingsOf(context.client, pod)).filter(({ metadata }) => !metadata.deletionTimestamp);
      // A service without pods has been stopped or released meanwhile.
      if (siblings.length === 0 || siblings.some(isListening)) return true;
      if (!isReported) context.report({ type: "starting", pod: siblings[0]! });
      isReported = true;
      return false;
    });
  }
}

/** Evicts a pod. Returns the reason if a budget forbids it. */
export async function evict(client: ApiClient, pod: Pod, options: DrainOptions): Promise<string | undefined> {
  const { name, namespace, uid = "" } = pod.metadata;
  const { gracePeriod = -1, disableEviction = false } = options;
  const deleteOptions = { preconditions: { uid }, ...(gracePeriod < 0 ? {} : { gracePeriodSeconds: gracePeriod }) };
  const eviction = { apiVersion: "policy/v1", kind: "Eviction", metadata: { name, namespace }, deleteOptions };
  const api = client.resource<Pod>(PODS, namespace);
  try {
    await (disableEviction ? api.delete(name, deleteOptions) : api.subresource("POST", name, "eviction", eviction));
  } catch (thrown) {
    const { code, details, message } = errorFrom(thrown);
    if (code === "TooManyRequests") return details.causes?.[0]?.message ?? message;
    if (code !== "NotFound" && code !== "Conflict") throw thrown;
  }
  return undefined;
}

async function waitForReplacement(
  context: DrainContext,
  pod: Pod,
  before: readonly Pod[],
  options: DrainOptions,
): Promise<void> {
  // A StatefulSet pod's replacement has the same name, so it is created only once this pod is gone.
  if (controllerOf(pod)?.kind === "StatefulSet") {
    await waitUntilGone(context, pod, Number(pod.spec.terminationGracePeriodSeconds ?? 0) * 1000, options);
  }
  const known = new Set(before.map(({ metadata }) => metadata.uid));
  const isDecided = ({ status }: Pod): boolean =>
    (status?.conditions ?? []).some(({ type, reason }) => type === "PodScheduled" && reason !== "SchedulingGated");
  await poll(context, `the replacement of pod ${keyOf(pod)}`, CONTROLLER_MS, async () => {
    const siblings = await siblingsOf(context.client, pod);
    const replacement = siblings.find((one) => !known.has(one.metadata.uid) && isDecided(one));
    if (replacement !== undefined) context.report({ type: "replaced", pod, replacement });
    return replacement !== undefined;
  });
}

async function waitUntilGone(context: DrainContext, pod: Pod, withinMs: number, options: DrainOptions): Promise<void> {
  const { name, namespace, uid } = pod.metadata;
  const skipAfterMs = (options.skipWaitForDeleteTimeout || Infinity) * 1000;
  await poll(context, `the termination of pod ${keyOf(pod)}`, withinMs, async () => {
    const live = await ignoring("NotFound", context.client.resource<Pod>(PODS, namespace).get(name));
    return (
      live?.metadata.uid !== uid || context.now() - Date.parse(live?.metadata.deletionTimestamp ?? "") > skipAfterMs
    );
  });
}

/** Returns the pods with the same controller, or none if no built-in controller will replace the pod. */
async function siblingsOf(client: ApiClient, pod: Pod): Promise<readonly Pod[]> {
  const { namespace } = pod.metadata;
  const reference = controllerOf(pod);
  const resource = reference && resourceForKind(reference.apiVersion, reference.kind);
  if (reference === undefined || resource === undefined || isPodTerminal(pod)) return [];
  const owners = client.resource<KubeObject & { spec?: { selector?: LabelSelector } }>(resource, namespace);
  const selector = (await ignoring("NotFound", owners.get(reference.name)))?.spec?.selector;
  if (selector === undefined) return [];
  const { items } = await client.resource<Pod>(PODS, namespace).list({ labelSelector: formatLabelSelector(selector) });
  return items.filter((one) => controllerOf(one)?.uid === reference.uid);
}

/** Returns whether `check` succeeded within the given time. Throws Timeout at the deadline of the drain. */
async function poll(
  { now, sleep, deadline }: Omit<DrainContext, "report">,
  what: string,
  withinMs: number,
  check: () => Promise<boolean>,
): Promise<boolean> {
  const end = now() + withinMs;
  while (!(await check())) {
    if (now() >= deadline) throw new TriremeError("Timeout", `timed out waiting for ${what}`);
    if (now() >= end) return false;
    await sleep(POLL_MS);
  }
  return true;
}
