import { isDeepStrictEqual } from "node:util";
import type { Ipv4, Ipv4Cidr, Node } from "@trireme/api";
import { parseIpv4, parseIpv4Cidr } from "@trireme/api";
import { type Clock, errorFrom } from "@trireme/base";
import { ROUTE_PROTOCOL, type Ranges, SINK, routeToSink, runTool } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";
import { KernelNetworkMonitor } from "./kernel-events.ts";
import { type Link, type Paths, decidePaths, parseLinks } from "./paths.ts";
import type { Tunnels } from "./tunnels.ts";

/** A line of `ip monitor` for a route of the agent: destination, gateway and device. */
const ROUTE_ADDED = new RegExp(`^(\\S+) via (\\S+) dev (\\S+) proto (?:${ROUTE_PROTOCOL}|ovn) onlink ?$`);
/** Resync interval after an update that failed or changed routes, and after one that found nothing to do. */
const RETRY_MS = 5000;
const REFRESH_MS = 30_000;
/**
 * Debounce delay for kernel events. The kernel removes an interface's routes when it goes down, and emits a burst of
 * events when it comes back up.
 */
const SETTLE_MS = 20;

/** A route to another node's pod CIDR. */
export interface Route {
  readonly cidr: Ipv4Cidr;
  readonly via: Ipv4;
  readonly device: string;
}

/** Returns the routes to all peers. Pure. */
export function wantedRoutes({ tunnel }: Paths): Route[] {
  return tunnel?.peers.map(({ address, cidr, via = address }) => ({ cidr, via, device: tunnel.device })) ?? [];
}

/** Returns the `ip -batch` commands that turn the `present` routes into the `wanted` ones. Pure. */
export function routeCommands(wanted: readonly Route[], present: readonly Route[]): string[] {
  const textOf = ({ cidr, device, via }: Route): string =>
    `${cidr} via ${via} dev ${device} onlink proto ${ROUTE_PROTOCOL}`;
  const have = new Set(present.map(textOf));
  const want = new Set(wanted.map((route) => route.cidr));
  return [
    ...present
      .filter((route) => route.device !== SINK && !want.has(route.cidr))
      .map((route) => `route del ${route.cidr} proto ${ROUTE_PROTOCOL}`),
    ...wanted.filter((route) => !have.has(textOf(route))).map((route) => `route replace ${textOf(route)}`),
  ];
}

/** Parses the output of `ip -j route show`. Skips routes without a CIDR or a gateway. */
export function parseRoutes(json: string): Route[] {
  return (JSON.parse(json) as { dst?: string; gateway?: string; dev: string }[]).flatMap(({ dev, dst, gateway }) => {
    const cidr = parseIpv4Cidr(dst);
    const via = parseIpv4(gateway);
    return cidr === undefined || via === undefined ? [] : [{ cidr, via, device: dev }];
  });
}

/** Whether a line of `ip monitor` reports that one of the agent's `routes` was added, which needs no update. */
export function addsRoute(line: string, routes: readonly Route[]): boolean {
  const [, cidr, via, dev] = ROUTE_ADDED.exec(line) ?? [];
  return routes.some((route) => route.cidr === cidr && route.via === via && route.device === dev);
}

export interface RoutesOptions {
  /** Name of this node. */
  readonly self: string;
  readonly address: string;
  readonly ranges: Ranges;
  readonly nodes: { list(): readonly Node[] };
  readonly tunnels: Pick<Tunnels, "remove" | "update">;
  /** Whether `network.encryption` is enabled. */
  readonly isEncrypted: () => boolean;
  /** See `PathOptions.detours`. */
  readonly detours?: () => ReadonlyMap<string, string>;
  /** Called with the newly computed paths before each route update. */
  readonly onPaths?: (paths: Paths) => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Maintains routes to other nodes' pod CIDRs, and the tunnel device if one is needed. */
export class Routes {
  private readonly options: RoutesOptions;
  private readonly monitor: KernelNetworkMonitor;
  private cancel: (() => void) | undefined;
  private tunnelProblem: string | undefined;
  /** The inputs and the result of the latest update. */
  private latest: { readonly links: readonly Link[]; readonly paths: Paths } | undefined;
  private wanted: readonly Route[] = [];
  private isSyncing = false;
  private isStale = false;
  private isSettling = false;
  private stopped = false;

  constructor(options: RoutesOptions) {
    this.options = options;
    this.monitor = new KernelNetworkMonitor((line) => this.onKernelChange(line), options.clock, options.log);
  }

  /** Why pods on some nodes are unreachable, or undefined if there is no known problem. */
  get problem(): string | undefined {
    return this.tunnelProblem;
  }

  /** Starts syncing. Call only after the node informer has synced, because routes to unknown nodes are removed. */
  start(): void {
    this.monitor.start();
    this.requestUpdate();
  }

  stop(): void {
    this.stopped = true;
    this.monitor.stop();
    this.cancel?.();
  }

  /** Updates the routes after a node or a setting has changed. Most changes affect no path, and start no process. */
  requestUpdate(): void {
    const { latest } = this;
    if (latest === undefined || !isDeepStrictEqual(this.paths(latest.links), latest.paths)) void this.sync();
  }

  /** Returns how pod traffic is routed to each known node, and the pod MTU. */
  paths(links: readonly Link[]): Paths {
    const { address, detours, isEncrypted, nodes, self } = this.options;
    return decidePaths(nodes.list(), { self, address, links, isEncrypted: isEncrypted(), detours: detours?.() });
  }

  /** Compares the routes and the tunnel with the kernel, and updates them. */
  async sync(): Promise<void> {
    if (this.isSyncing) {
      this.isStale = true;
      return;
    }
    const { clock, log } = this.options;
    this.isSyncing = true;
    let delayMs = RETRY_MS;
    try {
      let wasCurrent: boolean;
      do {
        this.isStale = false;
        wasCurrent = await this.update();
      } while (this.isStale);
      if (wasCurrent) delayMs = REFRESH_MS;
    } catch (error) {
      log.warn("failed to set routes to other nodes' pods", { err: error });
    } finally {
      this.isSyncing = false;
      this.cancel?.();
      this.cancel = this.stopped ? undefined : clock.after(delayMs, () => void this.sync());
    }
  }

  /** Returns whether the routes were already up to date and the tunnel works. */
  private async update(): Promise<boolean> {
    const { address, onPaths, ranges, tunnels } = this.options;
    const links = await readLinks();
    const paths = this.paths(links);
    this.latest = { links, paths };
    onPaths?.(paths);
    await tunnels.remove(paths, links);
    const hasTunnel = await this.updateTunnel(paths, links);
    const present = parseRoutes(await runTool("ip", ["-j", "route", "show", "proto", ROUTE_PROTOCOL]));
    this.wanted = hasTunnel ? wantedRoutes(paths) : [];
    const commands = routeCommands(this.wanted, present);
    if (commands.length > 0) await this.apply(commands);
    const hasSink = (range: string): boolean => present.some(({ cidr, device }) => cidr === range && device === SINK);
    if (!hasSink(ranges.podCidr) || !hasSink(ranges.serviceCidr)) await routeToSink(ranges, address);
    return hasTunnel && commands.length === 0;
  }

  /** Syncs the tunnel and returns whether it is usable. If not, traffic to its peers must not be sent in clear text. */
  private async updateTunnel(paths: Paths, links: readonly Link[]): Promise<boolean> {
    let problem: string | undefined;
    try {
      await this.options.tunnels.update(paths, links);
    } catch (error) {
      problem = `pods of some nodes are unreachable: ${errorFrom(error).message}`;
      if (this.tunnelProblem === undefined) this.options.log.error("failed to set up tunnel", { err: error });
    }
    this.tunnelProblem = problem;
    return problem === undefined;
  }

  /** Runs the route commands. `-force` makes `ip` continue after a command fails. */
  private async apply(commands: readonly string[]): Promise<void> {
    try {
      await runTool("ip", ["-force", "-batch", "-"], `${commands.join("\n")}\n`);
    } catch (error) {
      this.options.log.warn("failed to set some routes to other nodes' pods", { err: error });
    }
  }

  private onKernelChange(line: string): void {
    if (this.isSettling || this.stopped || addsRoute(line, this.wanted)) return;
    this.isSettling = true;
    this.options.clock.after(SETTLE_MS, () => {
      this.isSettling = false;
      if (!this.stopped) void this.sync();
    });
  }
}

export async function readLinks(): Promise<Link[]> {
  return parseLinks(await runTool("ip", ["-j", "address", "show"]));
}
