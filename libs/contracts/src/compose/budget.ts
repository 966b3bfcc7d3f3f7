/** What the project of a tenant may use of each node. Pure. */
import {
  CPU_BUDGET,
  DISK_BUDGET,
  type KubeObject,
  MEMORY_BUDGET,
  type Pod,
  Quantity,
  USER_NAMESPACES,
  containersOf,
  isQuantity,
  parseQuantity,
} from "@trireme/api";
import { copyMarkOf } from "./copy-mark.ts";
import { grantsOf } from "./grants.ts";

export const BUDGET_KEYS = { memory: MEMORY_BUDGET, cpu: CPU_BUDGET, disk: DISK_BUDGET } as const;
export type BudgetResource = keyof typeof BUDGET_KEYS;
export const BUDGET_RESOURCES = Object.keys(BUDGET_KEYS) as readonly BudgetResource[];

/** In bytes and millicores. An absent resource is unlimited. */
export type Budget = Partial<Record<BudgetResource, number>>;

/** The rules that nodes apply to the pods of a namespace. */
export interface Tenancy {
  readonly project: string;
  /** Namespaces with the same account share one budget. */
  readonly account: string;
  readonly budget: Budget;
  readonly hasUserNamespaces: boolean;
}

/** The account of a project's pods and clones. */
export const projectAccount = (project: string): string => `project-${project}`;
/** The account of its backups, restores and verifications. It is separate, so that they never stop a service. */
export const workAccount = (project: string): string => `work-${project}`;

export function budgetOf(namespace: KubeObject | undefined): Budget {
  const budget: Budget = {};
  for (const resource of BUDGET_RESOURCES) {
    const text = namespace?.metadata.annotations?.[BUDGET_KEYS[resource]] ?? "";
    const amount = isQuantity(text) ? parseQuantity(text)[resource === "cpu" ? "milli" : "value"] : 0;
    if (amount > 0 && Number.isSafeInteger(amount)) budget[resource] = amount;
  }
  return budget;
}

/** Whether an administrator has set a budget, even one without limits. */
export function hasBudget({ metadata }: KubeObject): boolean {
  return Object.values(BUDGET_KEYS).some((key) => metadata.annotations?.[key] !== undefined);
}

/** Returns undefined unless the namespace or the project that it copies has grants, a budget or user namespaces. */
export function tenancyOf(name: string, find: (name: string) => KubeObject | undefined): Tenancy | undefined {
  const mark = copyMarkOf(find(name));
  const project = mark?.source ?? name;
  const namespace = find(project);
  if (namespace === undefined) return undefined;
  const hasUserNamespaces = namespace.metadata.annotations?.[USER_NAMESPACES] === "true";
  if (!hasUserNamespaces && !hasBudget(namespace) && grantsOf(namespace) === undefined) return undefined;
  const account = mark?.verify ? workAccount(project) : projectAccount(project);
  return { project, account, budget: budgetOf(namespace), hasUserNamespaces };
}

/** Formats an amount of a {@link Budget} as a quantity. Bytes are rounded up to mebibytes. */
export function formatBudget(resource: BudgetResource, amount: number): string {
  if (resource === "cpu") return String(amount / 1000);
  return Quantity.of(Math.ceil(amount / 2 ** 20) * 2 ** 20, "BinarySI").toString();
}

/** Returns the command with which an administrator raises a budget. */
export function budgetCommand(project: string, resource: BudgetResource): string {
  return `tri user budget -p ${project} ${resource === "cpu" ? "--cpus NUMBER" : `--${resource} SIZE`}`;
}

/** The number of user and group ids in a user namespace, as in kubelet. */
export const IDS_PER_POD = 65_536;

/** Returns an id that a pod requests or runs with, and that a user namespace does not have. */
export function unmappedIdOf(pod: Pod): number | undefined {
  const { fsGroup, supplementalGroups = [] } = pod.spec.securityContext ?? {};
  const requested = [pod.spec, ...containersOf(pod)].flatMap(({ securityContext: own }) => [
    own?.runAsUser,
    own?.runAsGroup,
  ]);
  const running = (pod.status?.containerStatuses ?? []).flatMap(({ user }) => [user?.linux?.uid, user?.linux?.gid]);
  return [fsGroup, ...supplementalGroups, ...requested, ...running].map(Number).find((id) => id >= IDS_PER_POD);
}
