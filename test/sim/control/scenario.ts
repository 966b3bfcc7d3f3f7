import * as api from "@trireme/api";
import type { KubeObject, Resource } from "@trireme/api";
import { type Prng, hasCode } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import * as contracts from "@trireme/contracts";
import type { Action, User } from "./action.ts";
import { DISK } from "./disk.ts";
import { Failover, TWISTS } from "./failover.ts";
import { cutOff } from "./fencing.ts";
import { NAMESPACE, type State, appOf, isActive } from "./state.ts";

/** Actions that run concurrently. The cluster must converge before the next round. */
export type Round = readonly Action[];

interface Workload {
  readonly resource: Resource;
  readonly name: string;
  readonly create: Action;
  readonly changes: readonly (() => Action)[];
}

const NODE_NAMES = ["node1", "node2", "node3"];
/** The node that gets the most pods, because the scheduler breaks ties by name. */
const FULLEST_NODE = "node1";

/** Creates the objects with which every scenario begins. */
export async function createFixtures(client: ApiClient): Promise<void> {
  await create(client, api.NAMESPACES, NAMESPACE, {});
  await create(client, api.PRIORITYCLASSES, "high", { value: 1000 });
  for (const name of NODE_NAMES) {
    const capacity = { cpu: "1", memory: "1Gi", pods: "110" };
    await create(client, api.NODES, name, {
      metadata: {
        name,
        labels: { "kubernetes.io/hostname": name },
        annotations: { [contracts.LOCAL_PATH_ROOT]: "/volumes" },
      },
      status: {
        capacity,
        allocatable: capacity,
        conditions: [{ type: "Ready", status: "True" }],
        nodeInfo: { kubeletVersion: "v1" },
      },
    });
  }
}

/** Generates a scenario: it creates up to `size` workloads, changes them or the nodes in `size` rounds, and deletes something. */
export function generateScenario(prng: Prng, size: number): Round[] {
  const kinds = new Set(
    Array.from({ length: pick(prng, [1, 1, 1, 1, size]) }, () =>
      pick(prng, [web, web, database, daemon, batch, large, disk]),
    ),
  );
  const workloads = [...kinds].map((kind) => kind(prng));
  const change = (): Action => pick(prng, pick(prng, workloads).changes)();
  const disruption = (): Action =>
    pick(prng, [drain, drain, loseNode, taintBriefly])(pick(prng, [FULLEST_NODE, ...NODE_NAMES]), prng);
  const round = (): Round => {
    const actions = pick(prng, [[change], [change], [disruption], [change, disruption]]).map((one) => one());
    return actions[0]!.isExclusive ? actions.slice(0, 1) : actions;
  };
  return [
    workloads.map((one) => one.create),
    ...Array.from({ length: size }, round),
    [deletion(prng, pick(prng, workloads))],
  ];
}

function web(prng: Prng): Workload {
  const resource = api.DEPLOYMENTS;
  const name = "web";
  const rolling = (maxSurge: number, maxUnavailable: number) => ({ rollingUpdate: { maxSurge, maxUnavailable } });
  const strategy = pick(prng, [rolling(1, 0), rolling(0, 1), rolling(2, 1), { type: "Recreate" }]);
  const spec = { ...podsOf(name), replicas: pick(prng, [2, 3, 4, 4]), strategy };
  const hasService = prng.int(0, 2) === 0;
  const run = async ({ client }: User): Promise<void> => {
    await create(client, resource, name, { spec });
    await create(client, api.PODDISRUPTIONBUDGETS, name, { spec: { selector: spec.selector, maxUnavailable: 1 } });
    if (hasService)
      await create(client, api.SERVICES, name, { spec: { selector: { app: name }, ports: [{ port: 80 }] } });
  };
  const update = (): Action => rollOut(prng, resource, name);
  const resize = (): Action => scale(resource, name, prng.int(0, 4));
  const twice = (): Action => inSequence(prng, pick(prng, [update, resize])(), pick(prng, [update, resize])());
  // Delete a pod and then scale down. A controller that misses the deletion would delete a second pod.
  const shrink = (): Action => inSequence(prng, deletePod(name), scale(resource, name, spec.replicas - 1));
  const changes = [update, update, resize, twice, shrink, shrink];
  return { resource, name, create: { name: `create web ${JSON.stringify(strategy)}`, run }, changes };
}

function database(prng: Prng): Workload {
  const resource = api.STATEFULSETS;
  const name = "db";
  const claim = {
    metadata: { name: "data" },
    spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Mi" } } },
  };
  const spec = {
    ...podsOf(name),
    replicas: prng.int(2, 3),
    podManagementPolicy: pick(prng, ["OrderedReady", "OrderedReady", "Parallel"]),
    volumeClaimTemplates: pick(prng, [[], [claim]]),
  };
  const update = (): Action => rollOut(prng, resource, name);
  const changes = [
    update,
    () => scale(resource, name, prng.int(0, 4)),
    () => inSequence(prng, deletePod(name), update()),
    () => cutOff(name, spec.volumeClaimTemplates.length === 0 && prng.int(0, 2) > 0),
  ];
  return { resource, name, create: creation(resource, name, spec), changes };
}

/** Returns a workload with one pod on a single-writer volume that all nodes reach. */
function disk(prng: Prng): Workload {
  const resource = pick<Resource>(prng, [api.STATEFULSETS, api.DEPLOYMENTS]);
  const options = {
    detach: pick(prng, ["revokes", "revokes", "nothing", "nfs"] as const),
    detachMs: pick(prng, [0, 4000]),
    unstageMs: pick(prng, [0, 8000, 8000]),
  };
  const failover = new Failover(options);
  const pods = podsOf(DISK, { volumes: [{ name: "data", persistentVolumeClaim: { claimName: DISK } }] });
  const spec = resource === api.DEPLOYMENTS ? { ...pods, strategy: { type: "Recreate" } } : pods;
  const run = (user: User) => failover.createVolume(user).then(() => create(user.client, resource, DISK, { spec }));
  const changes = [
    ...TWISTS.map((twist) => () => failover.cutOff(twist)),
    () => failover.outage(),
    () => deletePod(DISK),
  ];
  return { resource, name: DISK, create: { name: `create ${resource.kind} ${JSON.stringify(options)}`, run }, changes };
}

function daemon(prng: Prng): Workload {
  const resource = api.DAEMONSETS;
  const name = "daemon";
  const changes = [() => rollOut(prng, resource, name), () => deletePod(name)];
  return { resource, name, create: creation(resource, name, podsOf(name)), changes };
}

function batch(prng: Prng): Workload {
  const { template } = podsOf("batch", { restartPolicy: "Never" });
  let jobs = 0;
  const start = (): Action => {
    const completionMode = pick(prng, ["Indexed", "NonIndexed"]);
    return creation(api.JOBS, `batch${++jobs}`, {
      template,
      completionMode,
      completions: prng.int(1, 4),
      parallelism: prng.int(1, 3),
    });
  };
  return {
    resource: api.JOBS,
    name: "batch1",
    create: start(),
    changes: [start, () => inSequence(prng, start(), deletePod("batch"))],
  };
}

/** Returns a workload whose pods fit only one per node, so that some stay pending or are preempted. */
function large(prng: Prng): Workload {
  const resource = api.DEPLOYMENTS;
  const name = "large";
  const containers = [{ name: "main", image: "app:1", resources: { requests: { cpu: "600m" } } }];
  const spec = { ...podsOf(name, { containers }), replicas: prng.int(3, 4), strategy: { type: "Recreate" } };
  let urgent = 0;
  const preempt = (): Action => {
    const other = `urgent${++urgent}`;
    return creation(resource, other, {
      ...spec,
      ...podsOf(other, { containers, priorityClassName: "high" }),
      replicas: 1,
    });
  };
  return {
    resource,
    name,
    create: creation(resource, name, spec),
    changes: [preempt, () => scale(resource, name, prng.int(1, 5))],
  };
}

function creation(resource: Resource, name: string, spec: object): Action {
  return { name: `create ${name}`, run: ({ client }) => create(client, resource, name, { spec }) };
}

function rollOut(prng: Prng, resource: Resource, name: string): Action {
  const image = `app:${prng.int(2, 9)}`;
  const spec = { template: { spec: { containers: [{ name: "main", image }] } } };
  return {
    name: `update ${name} to ${image}`,
    isOrderly: true,
    run: ({ client }) => patch(client, resource, name, spec),
  };
}

function scale(resource: Resource, name: string, replicas: number): Action {
  return { name: `scale ${name} to ${replicas}`, run: ({ client }) => patch(client, resource, name, { replicas }) };
}

function deletePod(app: string): Action {
  return {
    name: `delete a pod of ${app}`,
    async run({ client, state }) {
      const pod = state().pods.find((one) => appOf(one) === app && isActive(one));
      try {
        if (pod !== undefined) await client.resource(api.PODS, NAMESPACE).delete(pod.metadata.name);
      } catch (thrown) {
        if (!hasCode(thrown, "NotFound")) throw thrown;
      }
    },
  };
}

function inSequence(prng: Prng, first: Action, second: Action): Action {
  const ms = pick(prng, [20, 300, 3500, 3500]);
  return {
    name: `${first.name}, after ${ms} ms ${second.name}`,
    isOrderly: first.isOrderly === true && second.isOrderly === true,
    async run(user) {
      await first.run(user);
      await user.sleep(ms);
      await second.run(user);
    },
  };
}

function drain(node: string): Action {
  return {
    name: `drain and uncordon ${node}`,
    isOrderly: true,
    async run({ cluster, client, count }) {
      await cluster.drain(
        [node],
        { ignoreDaemonsets: true },
        ({ type }) => type === "blocked" && count("evictions refused"),
      );
      await patch(client, api.NODES, node, { unschedulable: null });
    },
  };
}

/** Disconnects a node until it is tainted or, in other seeds, until its pods are evicted. */
function loseNode(node: string, prng: Prng): Action {
  const untilEvicted = prng.int(0, 2) > 0;
  const isOver = ({ pods, nodes }: State): boolean =>
    nodes.some(({ spec }) => spec?.taints !== undefined) &&
    !(untilEvicted && pods.some((pod) => pod.spec.nodeName === node && isActive(pod) && appOf(pod) !== "daemon"));
  return {
    name: `lose ${node}`,
    async run({ cluster, state, sleep }) {
      cluster.agents.setLost(node, true);
      while (!isOver(state())) await sleep(500);
      cluster.agents.setLost(node, false);
    },
  };
}

/** Sets a taint and removes it before the toleration of the pods expires. */
function taintBriefly(node: string): Action {
  return {
    name: `taint ${node} briefly`,
    async run({ client, sleep }) {
      await patch(client, api.NODES, node, { taints: [{ key: "maintenance", effect: "NoExecute" }] });
      await sleep(300);
      await patch(client, api.NODES, node, { taints: null });
    },
  };
}

function deletion(prng: Prng, { resource, name }: Workload): Action {
  const propagationPolicy = pick(prng, ["Background", "Foreground", "Orphan", undefined] as const);
  if (propagationPolicy === undefined) {
    return { name: "delete the namespace", run: ({ client }) => client.resource(api.NAMESPACES).delete(NAMESPACE) };
  }
  const isReleased = propagationPolicy !== "Orphan" && prng.int(0, 1) === 0;
  return {
    name: `delete ${name} (${propagationPolicy})${isReleased ? " after releasing a dependent" : ""}`,
    async run({ client }) {
      const owners = client.resource<KubeObject>(resource, NAMESPACE);
      const { apiVersion, kind, metadata } = await owners.get(name);
      // Add a dependent so late that the garbage collector may not have cached it.
      const ownerReferences = [{ apiVersion, kind, name, uid: metadata.uid }];
      await create(client, api.SERVICES, "late", {
        metadata: { name: "late", ownerReferences },
        spec: { clusterIP: "None" },
      });
      const body = { metadata: { ownerReferences: null } };
      if (isReleased) await client.resource(api.SERVICES, NAMESPACE).patch("late", { type: "merge", body });
      await owners.delete(name, { propagationPolicy });
    },
  };
}

function podsOf(app: string, more: object = {}) {
  const tolerations = [{ key: "maintenance", operator: "Exists", effect: "NoExecute", tolerationSeconds: 4 }];
  const spec = {
    containers: [{ name: "main", image: "app:1" }],
    automountServiceAccountToken: false,
    tolerations,
    ...more,
  };
  return { selector: { matchLabels: { app } }, template: { metadata: { labels: { app } }, spec } };
}

function create(client: ApiClient, resource: Resource, name: string, fields: object): Promise<unknown> {
  return client.resource(resource, NAMESPACE).create({ metadata: { name }, ...fields });
}

function patch(client: ApiClient, resource: Resource, name: string, spec: object): Promise<unknown> {
  return client.resource(resource, NAMESPACE).patch(name, { type: "strategic", body: { spec } });
}

export function pick<T>(prng: Prng, choices: readonly T[]): T {
  return choices[prng.int(0, choices.length - 1)]!;
}
