/** Sets and shows the budgets of tenants' projects. The nodes enforce them. */
import {
  type KubeObject,
  NAMESPACES,
  PERSISTENTVOLUMECLAIMS,
  PODS,
  POD_METRICS,
  PROJECTCLONES,
  type Pod,
  type PodMetrics,
  type ProjectClone,
  SELECTED_NODE,
  keyOf,
  parseQuantity,
} from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import {
  BUDGET_KEYS,
  BUDGET_RESOURCES,
  type Budget,
  type BudgetResource,
  budgetOf,
  copyMarkOf,
  formatBudget,
  grantsOf,
  hasBudget,
  usedBytesOf,
} from "@trireme/contracts";
import { readCopyMark } from "@trireme/release";
import { InvalidArgumentError } from "commander";

const MIB = 2 ** 20;
const GIB = 2 ** 30;
const DEFAULT_BUDGET: Required<Budget> = { memory: 2 * GIB, cpu: 2000, disk: 20 * GIB };
/** Less would hardly start a container, and is probably a missing unit. */
const MIN_BYTES = 32 * MIB;

/** The values of annotations: quantities or `none`. An undefined one stays as it is. */
export type BudgetChange = Partial<Record<BudgetResource, string | undefined>>;

/** Parses `none`, or a size in the binary units of compose (`2g`) or Kubernetes (`2Gi`). */
export function parseSize(text: string): string {
  if (text === "none") return text;
  const [, number, unit = ""] = /^(\d{1,7}(?:\.\d+)?)([mgt])i?b?$/i.exec(text) ?? [];
  const bytes = Number(number) * 1024 ** (2 + "mgt".indexOf(unit.toLowerCase()));
  if (bytes >= MIN_BYTES && bytes <= Number.MAX_SAFE_INTEGER) return formatBudget("memory", bytes);
  throw new InvalidArgumentError('must be a size of at least 32Mi, such as 512Mi or 4Gi, or "none"');
}

export function parseCpus(text: string): string {
  if (text === "none" || (/^\d{1,4}(?:\.\d{1,3})?$/.test(text) && Number(text) >= 0.1)) return text;
  throw new InvalidArgumentError('must be a number of at least 0.1, or "none"');
}

export function budgetAnnotations(change: BudgetChange): Record<string, string> {
  const changed = BUDGET_RESOURCES.filter((resource) => change[resource] !== undefined);
  return Object.fromEntries(changed.map((resource) => [BUDGET_KEYS[resource], change[resource]!]));
}

/** Returns the default budget of a project that uses this much. A rollout can double its usage. Pure. */
export function defaultBudget(usage: Iterable<Budget>): BudgetChange {
  const nodes = [...usage];
  const amountOf = (resource: BudgetResource): string =>
    formatBudget(resource, Math.max(DEFAULT_BUDGET[resource], ...nodes.map((used) => 2 * (used[resource] ?? 0))));
  return { memory: amountOf("memory"), cpu: amountOf("cpu"), disk: amountOf("disk") };
}

/** Returns what a project and its clones use, by node. `disk` is that of volumes, since nodes report no other. */
export async function readUsage(client: ApiClient, project: string): Promise<Map<string, Budget>> {
  const list = async <T extends KubeObject>(resource: Parameters<ApiClient["resource"]>[0], namespace: string) =>
    (await ignoring(["Forbidden", "NotFound"], client.resource<T>(resource, namespace).list()))?.items ?? [];
  const usage = new Map<string, Budget>();
  const add = (node: string | undefined, resource: BudgetResource, amount: number): void => {
    if (node) usage.set(node, { ...usage.get(node), [resource]: (usage.get(node)?.[resource] ?? 0) + amount });
  };
  const clones = (await list<ProjectClone>(PROJECTCLONES, project)).filter(({ spec }) => !spec.verify);
  const namespaces = [project];
  // A tenant can request a clone with the name of any namespace that has the project's prefix.
  for (const { metadata } of clones)
    if ((await readCopyMark(client, metadata.name))?.source === project) namespaces.push(metadata.name);
  for (const namespace of namespaces) {
    const pods = await list<Pod>(PODS, namespace);
    for (const metrics of await list<PodMetrics>(POD_METRICS, namespace)) {
      const node = pods.find((pod) => keyOf(pod) === keyOf(metrics))?.spec.nodeName;
      for (const { usage: used } of metrics.containers ?? []) {
        add(node, "memory", parseQuantity(used?.["memory"] ?? 0).value);
        add(node, "cpu", parseQuantity(used?.["cpu"] ?? 0).milli);
      }
    }
    for (const claim of await list(PERSISTENTVOLUMECLAIMS, namespace)) {
      const user = pods.find(
        ({ spec }) =>
          spec.nodeName && spec.volumes?.some((one) => one.persistentVolumeClaim?.claimName === claim.metadata.name),
      );
      add(user?.spec.nodeName ?? claim.metadata.annotations?.[SELECTED_NODE], "disk", usedBytesOf(claim) ?? 0);
    }
  }
  return usage;
}

/** Returns the table rows of a project: one for each node that it uses, or one for all nodes. Pure. */
export function budgetRows(namespace: KubeObject, usage: ReadonlyMap<string, Budget>): string[][] {
  const budget = budgetOf(namespace);
  const cells = (used: Budget): string[] =>
    BUDGET_RESOURCES.map((resource) => {
      const limit = budget[resource] === undefined ? "unlimited" : formatBudget(resource, budget[resource]);
      return `${formatBudget(resource, used[resource] ?? 0)} / ${limit}`;
    });
  const nodes = usage.size === 0 ? ["<any>"] : [...usage.keys()].toSorted();
  return nodes.map((node) => [namespace.metadata.name, node, ...cells(usage.get(node) ?? {})]);
}

/** Returns the projects of tenants, and the others that have a budget. */
export async function listTenants(client: ApiClient): Promise<KubeObject[]> {
  const { items } = await client.resource<KubeObject>(NAMESPACES).list();
  return items.filter((one) => !copyMarkOf(one) && (hasBudget(one) || grantsOf(one) !== undefined));
}

export function noBudgetWarning(projects: readonly string[]): string {
  const command = `tri user budget -p ${projects.length === 1 ? projects[0] : "PROJECT"} --memory 2Gi --cpus 2 --disk 20Gi`;
  return `warning: the users of ${projects.join(", ")} have no budget, and can fill a node; set one with \`${command}\``;
}

/** Returns a warning of the tenants without a budget. */
export async function budgetWarnings(client: ApiClient): Promise<string[]> {
  const tenants = (await ignoring("Forbidden", listTenants(client))) ?? [];
  const unlimited = tenants.filter((one) => !hasBudget(one)).map(({ metadata }) => metadata.name);
  return unlimited.length === 0 ? [] : [noBudgetWarning(unlimited)];
}
