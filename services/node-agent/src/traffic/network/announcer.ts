import { type Ipv4, type Service, parseIpv4 } from "@trireme/api";
import type { Clock } from "@trireme/base";
import type { Informer } from "@trireme/controller";
import { announcedAddresses } from "@trireme/extensions";
import { runTool, tryTool } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";

/** Label for announced addresses. They are added to loopback, but Linux answers ARP for them on all interfaces. */
const LABEL = "lo:lb";
/** Interval for checking whether another process has changed the addresses. */
const REFRESH_MS = 30_000;
const RETRY_MS = 1000;

export interface AnnouncerOptions {
  readonly node: string;
  /** The node's address. Its interface must be on the load balancer subnet. */
  readonly address: string;
  readonly services: Pick<Informer<Service>, "list">;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Announces the load balancer addresses that the controller has assigned to this node. */
export class Announcer {
  private readonly options: AnnouncerOptions;
  private applied = "";
  private isSyncing = false;
  private stopped = false;
  private cancel: (() => void) | undefined;

  constructor(options: AnnouncerOptions) {
    this.options = options;
  }

  /** Starts syncing the announced addresses, releasing any that have moved to another node. */
  start(): void {
    void this.sync();
  }

  /** Triggers a sync if the set of addresses assigned to this node has changed. */
  requestUpdate(): void {
    if (!this.isSyncing && !this.stopped && this.wanted().join() !== this.applied) void this.sync();
  }

  /** Stops syncing. Leaves the addresses in place so that Services keep working while the agent is down. */
  stop(): void {
    this.stopped = true;
    this.cancel?.();
  }

  private wanted(): Ipv4[] {
    const { node, services } = this.options;
    return [...new Set(services.list().flatMap((service) => announcedAddresses(service, node)))].toSorted();
  }

  private async sync(): Promise<void> {
    const { clock, log } = this.options;
    this.cancel?.();
    this.isSyncing = true;
    let delay = REFRESH_MS;
    try {
      const wanted = this.wanted();
      const present = await announced();
      for (const ip of present.filter((one) => !wanted.includes(one))) {
        await runTool("ip", ["address", "del", `${ip}/32`, "dev", "lo"]);
        log.info("load balancer address removed", { ip });
      }
      for (const ip of wanted.filter((one) => !present.includes(one))) {
        await runTool("ip", ["address", "add", `${ip}/32`, "dev", "lo", "label", LABEL]);
        await this.notifyNeighbours(ip);
        log.info("load balancer address announced", { ip });
      }
      this.applied = wanted.join();
      if (this.wanted().join() !== this.applied) delay = 0;
    } catch (error) {
      log.error("failed to announce load balancer addresses", { err: error });
      delay = RETRY_MS;
    } finally {
      this.isSyncing = false;
      if (!this.stopped) this.cancel = clock.after(delay, () => void this.sync());
    }
  }

  /** Sends a gratuitous ARP. If arping is missing, neighbours switch over once their ARP cache entry expires. */
  private async notifyNeighbours(ip: Ipv4): Promise<void> {
    const links = await runTool("ip", ["-json", "address", "show", "to", this.options.address]);
    const [link] = (JSON.parse(links) as { ifname?: string }[]).filter(({ ifname }) => ifname !== undefined);
    if (link === undefined) return;
    const args = ["-U", "-c", "2", "-w", "2", "-I", link.ifname!, ip];
    if (!(await tryTool("arping", args))) await tryTool("busybox", ["arping", ...args]);
  }
}

async function announced(): Promise<Ipv4[]> {
  const output = await runTool("ip", ["-json", "address", "show", "dev", "lo", "label", LABEL]);
  const links = JSON.parse(output || "[]") as { addr_info?: { local?: string }[] }[];
  return links.flatMap(({ addr_info: addresses = [] }) => addresses.flatMap(({ local }) => parseIpv4(local) ?? []));
}
