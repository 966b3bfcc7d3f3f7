/** The names that Docker gives to containers, for the pods of compose services. Pure. */
import type { Service } from "@trireme/api";
import { POD_ADDRESSES } from "@trireme/contracts";
import { isComposeName } from "./networks.ts";

/** A pod that a Service selects. */
export interface Member {
  readonly ip: string;
  readonly pod: string | undefined;
  readonly ready: boolean;
  readonly terminating: boolean;
}

export interface Container {
  readonly namespace: string;
  readonly pod: string;
  readonly usesPodAddresses: boolean;
}

export interface Containers {
  readonly byAddress: ReadonlyMap<string, Container>;
  readonly namespaces: ReadonlySet<string>;
  /** Addresses by `NAMESPACE/NAME`. */
  readonly byName: ReadonlyMap<string, readonly string[]>;
}

export const usesPodAddresses = ({ metadata }: Service): boolean => metadata.annotations?.[POD_ADDRESSES] === "true";

const { compare } = new Intl.Collator("en", { numeric: true });

export function indexContainers(entries: Iterable<{ service: Service; backends: readonly Member[] }>): Containers {
  const byAddress = new Map<string, Container>();
  const byName = new Map<string, string[]>();
  const contested: string[] = [];
  for (const { backends, service } of entries) {
    if (!isComposeName(service)) continue;
    const { name, namespace = "" } = service.metadata;
    const add = (host: string, ips: string[]): void => void byName.set(`${namespace}/${host}`, ips);
    const pods = backends.flatMap(({ pod, ...rest }) => (pod === undefined ? [] : { ...rest, pod }));
    for (const { ip, pod } of pods) {
      if ((byAddress.get(ip)?.namespace ?? namespace) !== namespace) contested.push(ip);
      byAddress.set(ip, { namespace, pod, usesPodAddresses: usesPodAddresses(service) });
      add(pod, [ip]);
    }
    // In the order of `tri exec --index`.
    const replicas = pods
      .filter(({ pod, terminating }) => !terminating && !pod.startsWith(`${name}-run-`))
      .toSorted((a, b) => compare(a.pod, b.pod));
    const working = replicas.filter(({ ready }) => ready);
    // Replicas may need to find each other before any is ready.
    const tasks = (working.length > 0 ? working : replicas).map(({ ip }) => ip);
    if (tasks.length > 0) add(`tasks.${name}`, tasks);
    // The name of the only container is an alias of the Service, so that it outlasts an update.
    const isAlone = replicas.length === 1 || working.length === 1;
    for (const [i, { ip }] of replicas.entries()) if (i > 0 || !isAlone) add(`${namespace}-${name}-${i + 1}`, [ip]);
  }
  // A new pod can have the address of one that a slice still lists. It must not get the names of that namespace.
  for (const ip of contested) byAddress.delete(ip);
  return { byAddress, byName, namespaces: new Set([...byAddress.values()].map(({ namespace }) => namespace)) };
}

/** Returns a name without a network of the project, as in `db.shop_default`, and spelled as the names of objects are. */
export function plainName(host: string, namespace: string): string {
  const [, name, project] = /^(.+)\.([^.]+)_[^.]+$/.exec(host) ?? [];
  const isOwn = `${project?.replaceAll("_", "-")}-`.startsWith(`${namespace}-`);
  return (name !== undefined && isOwn ? name : host).replaceAll("_", "-");
}
