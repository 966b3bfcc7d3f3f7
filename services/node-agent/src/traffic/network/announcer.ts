import { networkInterfaces } from "node:os";
import { type Ipv4, type Service, ipv4Contains, ipv4RangeOf, parseIpv4 } from "@trireme/api";
import type { Clock } from "@trireme/base";
import type { Informer } from "@trireme/controller";
import { announcedAddresses, isLoopback } from "@trireme/contracts";
import { ANNOUNCED_LABEL, findProgram, runTool } from "@trireme/machine";
import { runProgram } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";

/** Interval for checking whether another process has changed the addresses. */
const REFRESH_MS = 30_000;
const RETRY_MS = 1000;
/** The kernel removes an address that expires unless the agent renews it. This outlasts a restart of the agent. */
const LIFETIME_SECONDS = 20;
const RENEW_MS = 5000;
/** Gratuitous ARPs, one each second. A frozen holder's kernel responds to ARP until its address has expired. */
const ARPS = { usual: 2, confirmed: LIFETIME_SECONDS };

/** An address whose holder the agents elect. */
export interface ElectedAddress {
  readonly ip: Ipv4;
  readonly isHeld: boolean;
  /** Whether another node could take over, so that a dead agent should lose the address. */
  readonly expires: boolean;
  /** Set while no other node holds it. Neighbours are notified after each change. */
  readonly confirmation: string | undefined;
}

export interface AnnouncerOptions {
  readonly node: string;
  /** The node's address. Its interface announces the addresses that are in no subnet of the machine. */
  readonly address: string;
  readonly services: Pick<Informer<Service>, "hasSynced" | "list">;
  readonly elected?: () => ElectedAddress | undefined;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Announces the addresses of this node: those of the pool that the controller has assigned, and the virtual IP. */
export class Announcer {
  private readonly options: AnnouncerOptions;
  private assigned: readonly Ipv4[] | undefined;
  private applied = "";
  /** The confirmation with which the elected address was last announced. */
  private notified = "";
  /** The last notification of each address. One that outlasted its address would draw traffic from the next node. */
  private readonly notifications = new Map<Ipv4, AbortController>();
  private isSyncing = false;
  private stopped = false;
  private cancel: (() => void) | undefined;

  constructor(options: AnnouncerOptions) {
    this.options = options;
  }

  /** Reads the Services, and triggers a sync if the addresses that are assigned to this node have changed. */
  requestUpdate(): void {
    const { node, services } = this.options;
    const all = services.list().flatMap((service) => announcedAddresses(service, node));
    if (services.hasSynced) this.assigned = [...new Set(all)].toSorted();
    this.followElection();
  }

  /** Triggers a sync if the elected address has changed. */
  followElection(): void {
    if (!this.isSyncing && !this.stopped && this.wanted() !== this.applied) void this.sync();
  }

  /** Stops syncing. Leaves the addresses in place so that Services keep working while the agent is down. */
  stop(): void {
    this.stopped = true;
    this.cancel?.();
    for (const one of this.notifications.values()) one.abort();
  }

  private wanted(): string {
    return JSON.stringify([this.assigned, this.options.elected?.()]);
  }

  private async sync(): Promise<void> {
    const { clock, log } = this.options;
    const { assigned } = this;
    const elected = this.options.elected?.();
    const wanted = this.wanted();
    const held = elected?.isHeld ? elected : undefined;
    this.cancel?.();
    this.isSyncing = true;
    let delay = held?.expires ? RENEW_MS : REFRESH_MS;
    try {
      await this.hold(held);
      const present = await announced();
      // Until the Services have synced, the other addresses may still be assigned to this node.
      const isStale = (ip: Ipv4): boolean => (ip === elected?.ip ? !elected.isHeld : assigned?.includes(ip) === false);
      for (const ip of present.filter(isStale)) {
        this.notifications.get(ip)?.abort();
        this.notifications.delete(ip);
        await runTool("ip", ["address", "del", `${ip}/32`, "dev", "lo"]);
        log.info("load balancer address removed", { ip });
      }
      for (const ip of assigned?.filter((one) => !present.includes(one)) ?? []) {
        await addAddress(ip, "forever");
        void this.notify(ip, ARPS.usual);
        log.info("load balancer address announced", { ip });
      }
      this.applied = wanted;
      if (this.wanted() !== wanted) delay = 0;
    } catch (error) {
      log.error("failed to announce load balancer addresses", { err: error });
      delay = RETRY_MS;
    } finally {
      this.isSyncing = false;
      if (!this.stopped) this.cancel = clock.after(delay, () => void this.sync());
    }
  }

  /** Adds or renews the elected address. An unconfirmed holder notifies briefly, so that a confirmed one prevails. */
  private async hold(held: ElectedAddress | undefined): Promise<void> {
    if (held !== undefined) await addAddress(held.ip, held.expires ? String(LIFETIME_SECONDS) : "forever");
    const key = JSON.stringify([held?.ip, held?.confirmation]);
    if (held !== undefined && key !== this.notified)
      void this.notify(held.ip, held.confirmation === undefined ? ARPS.usual : ARPS.confirmed);
    this.notified = key;
  }

  /** Sends gratuitous ARPs. Without them, neighbours switch over once their ARP cache entry expires. */
  private async notify(ip: Ipv4, count: number): Promise<void> {
    if (this.stopped || isLoopback(ip)) return;
    const { address, log } = this.options;
    this.notifications.get(ip)?.abort();
    const { signal } = this.notifications.set(ip, new AbortController()).get(ip)!;
    const program = findProgram("arping") === undefined ? ["busybox", "arping"] : ["arping"];
    try {
      const args = ["-U", "-c", String(count), "-w", String(count), "-I", linkOf(ip, address), ip];
      await runProgram([...program, ...args], { endsWithParent: true, signal });
    } catch (err) {
      if (!signal.aborted) log.warn("failed to send gratuitous ARP", { ip, err });
    }
  }
}

/** Returns the interface whose subnet contains `ip`, or else the one that has the node's address. */
function linkOf(ip: Ipv4, own: string): string {
  const all = Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) =>
    addresses.flatMap(({ address, cidr, internal }) =>
      internal ? [] : { name, address, subnet: ipv4RangeOf(cidr ?? "") },
    ),
  );
  const link =
    all.find(({ subnet }) => subnet && ipv4Contains(subnet, ip)) ?? all.find(({ address }) => address === own);
  // The name of an address may have a label after its interface.
  return link?.name.split(":")[0] ?? "lo";
}

/** Linux answers ARP for the addresses of loopback on all interfaces. `lifetime` is in seconds, or "forever". */
function addAddress(ip: Ipv4, lifetime: string): Promise<string> {
  const lifetimes = ["valid_lft", lifetime, "preferred_lft", lifetime];
  return runTool("ip", ["address", "replace", `${ip}/32`, "dev", "lo", "label", ANNOUNCED_LABEL, ...lifetimes]);
}

async function announced(): Promise<Ipv4[]> {
  const output = await runTool("ip", ["-json", "address", "show", "dev", "lo", "label", ANNOUNCED_LABEL]);
  const links = JSON.parse(output || "[]") as { addr_info?: { local?: string }[] }[];
  return links.flatMap(({ addr_info: addresses = [] }) => addresses.flatMap(({ local }) => parseIpv4(local) ?? []));
}
