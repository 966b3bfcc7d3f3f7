/** Finds the ports of an apply that are already in use. Pure. */
import { type Ingress, type KubeObject, type Service, keyOf } from "@trireme/api";
import {
  ANY_ADDRESS,
  type BoundPort,
  HOST_IP,
  INGRESS_BINDINGS,
  type Listener,
  NAME_LABEL,
  boundPortsOf,
  formatBoundPort,
  isFromComposeFile,
  isLoopback,
  listenerOn,
  overlaps,
} from "@trireme/contracts";

/** A machine on which ports are published. */
export interface Machine {
  /** For example `node alpha` or `this machine`. */
  readonly name: string;
  /** The addresses that a port on 0.0.0.0 occupies besides 127.0.0.1. */
  readonly published: readonly string[];
  /** All its addresses. Undefined for a node whose agent has not reported its sockets yet. */
  readonly addresses: readonly string[] | undefined;
  readonly listeners: readonly Listener[];
}

export interface PortState {
  /** The Services and managed Ingresses to apply. */
  readonly wanted: readonly KubeObject[];
  /** The Services and Ingresses of the cluster that the apply leaves in place. */
  readonly others: readonly KubeObject[];
  /** The ports that are already published. They are not checked against the programs of a machine. */
  readonly current: readonly BoundPort[];
  /** Empty if the caller cannot see them. */
  readonly machines: readonly Machine[];
}

export interface PortConflict {
  readonly object: KubeObject;
  /** The index in `spec.ports` of a Service. */
  readonly index: number | undefined;
  readonly message: string;
  readonly fix: string;
  /** Whether the caller may not see what holds the port. */
  readonly isHidden?: boolean;
  /** Whether the conflict rests on a report of sockets, which may be a few seconds old. */
  readonly isReported?: true;
}

type Finding = Omit<PortConflict, "object" | "index">;

const portsOf = (object: KubeObject): readonly (BoundPort & { readonly index?: number })[] =>
  object.kind === "Service" ? boundPortsOf(object as Service) : INGRESS_BINDINGS;

export function portConflicts(state: PortState): PortConflict[] {
  const ingress = state.wanted.find(({ kind }) => kind === "Ingress");
  const wanted = state.wanted.filter((one) => one.kind === "Service" || one === ingress);
  return wanted.flatMap((object, i) =>
    portsOf(object).flatMap((port) => {
      const isNew = !state.current.some((one) => overlaps(one, port));
      const found =
        objectConflict(object, port, [...state.others, ...wanted.slice(0, i)]) ??
        (object.metadata.annotations?.[HOST_IP] ? unknownAddress(port, state.machines) : undefined) ??
        (isNew ? programConflict(object, port, state.machines) : undefined);
      return found === undefined ? [] : { object, index: port.index, ...found };
    }),
  );
}

const routesOf = ({ spec }: Ingress): string[] =>
  (spec?.rules ?? []).flatMap(({ host, http }) =>
    host ? (http?.paths ?? []).map(({ path = "/" }) => host + path) : [],
  );

/**
 * Finds the new routes that another project already serves, and whose visitors that project would keep. `live` are the
 * Ingresses of the cluster.
 */
export function routeConflicts(wanted: readonly KubeObject[], live: readonly Ingress[]): PortConflict[] {
  return (wanted.filter(({ kind }) => kind === "Ingress") as Ingress[]).flatMap((object) =>
    routesOf(object).flatMap((route) => {
      const holders = live.filter((one) => routesOf(one).includes(route)).map(({ metadata }) => metadata.namespace);
      if (holders.length === 0 || holders.includes(object.metadata.namespace)) return [];
      const fix = "use another host name or path, or remove it from that project first";
      return { object, index: undefined, message: `${route} is already served by the project ${holders[0]}`, fix };
    }),
  );
}

function objectConflict(object: KubeObject, port: BoundPort, others: readonly KubeObject[]): Finding | undefined {
  const isIngress = object.kind === "Ingress";
  const holderOf = (wanted: BoundPort): KubeObject | undefined =>
    others.find((one) => !(isIngress && one.kind === "Ingress") && portsOf(one).some((own) => overlaps(own, wanted)));
  const holder = holderOf(port);
  if (holder === undefined) return undefined;
  const { labels = {}, namespace } = holder.metadata;
  const owner =
    labels[NAME_LABEL] && isFromComposeFile(holder)
      ? `${labels[NAME_LABEL]} of the project ${namespace}`
      : `${holder.kind} ${keyOf(holder)}`;
  const message = `port ${formatBoundPort(port)} is already published by ${owner}`;
  if (isIngress) {
    return { message: `a host name needs ports 80 and 443, but ${message}`, fix: "move that service to another port" };
  }
  if (holder.kind === "Ingress") {
    return { message, fix: "publish another port, or share this one by host name: set x-trireme.host instead" };
  }
  let free = port.port + 1;
  while (holderOf({ ...port, port: free })) free += 1;
  return { message, fix: `publish another port, such as ${free}, or remove that service` };
}

function programConflict({ kind }: KubeObject, port: BoundPort, machines: readonly Machine[]): Finding | undefined {
  for (const { listeners, name, published } of machines) {
    const listener = listenerOn(port, listeners, published);
    if (listener === undefined) continue;
    const isDocker = listener.program.startsWith("docker");
    const program = isDocker ? "a Docker container" : listener.program || "another program";
    const message = `port ${formatBoundPort(listener)} is in use by ${program} on ${name}`;
    const stop = isDocker
      ? `stop the container there: \`docker stop $(docker ps -q --filter publish=${port.port}/${port.protocol})\``
      : `move or stop that program, which \`sudo ss -lntup 'sport = :${port.port}'\` shows there`;
    const fix = kind === "Ingress" ? `a host name needs ports 80 and 443; ${stop}` : `publish another port, or ${stop}`;
    const isSsh = port.port === 22 && !isDocker;
    return { message, fix: isSsh ? "publish another port, such as 2222" : fix, isReported: true };
  }
  return undefined;
}

function unknownAddress(port: BoundPort, machines: readonly Machine[]): Finding | undefined {
  const { address } = port;
  const known = machines.flatMap(({ addresses = [], published }) => [...published, ...addresses]);
  if (address === ANY_ADDRESS || isLoopback(address) || known.length === 0 || known.includes(address)) return undefined;
  return {
    message: `port ${formatBoundPort(port)} cannot be published: no node has the address ${address}`,
    fix: `omit the address, or use 127.0.0.1 or the address of a node, such as ${known[0]}`,
  };
}
