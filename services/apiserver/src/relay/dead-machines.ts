/** Records the verdict that a machine is dead. libs/machine/src/liveness/DESIGN.md has the safety argument. */
import { LEASES, type Lease, NODES, type Node, type Resource } from "@trireme/api";
import { type Clock, hasCode } from "@trireme/base";
import { deathPatch } from "@trireme/contracts";
import { ELECTION_NAMESPACE, electionLeaseName } from "@trireme/controller";
import type { MachineWatch, MachineWatchOptions, Reachability, Watched } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";
import { type HostRecord, cachedHosts, subscribeHosts } from "../auth/node/host-records.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { APISERVER } from "../request/user.ts";
import type { WatchCache } from "../storage/watch-cache.ts";

/** With fewer witnesses, a server that has lost its own network would be a majority. */
const MIN_WITNESSES = 3;

/** The witnesses are the servers, and nodes only if there are too few servers. Pure. */
export function watchedHosts(hosts: readonly Pick<HostRecord, "address" | "role">[]): Watched {
  const addressesOf = (wanted: string): string[] =>
    hosts.flatMap(({ address, role }) => (role === wanted ? address : []));
  const servers = addressesOf("server");
  const machines = [...new Set([...servers, ...addressesOf("node")])];
  return { machines, witnesses: machines.slice(0, Math.max(servers.length, MIN_WITNESSES)) };
}

/** Marks a machine's Node as dead, and releases the Leases of its elections. Idempotent. Throws Conflict. */
export async function recordDeath(
  pipeline: RequestPipeline,
  cache: WatchCache,
  name: string,
  now: number,
): Promise<void> {
  const caller = { user: APISERVER };
  const node = cache.of(NODES).get(name)?.object as Node | undefined;
  const patch = node && deathPatch(node, now);
  // The Node is first, so that the next leader finds it marked.
  if (patch) await pipeline.patch(caller, { resource: NODES as Resource, name, subresource: "status" }, patch);
  const leases = [...cache.of(LEASES).range(`${ELECTION_NAMESPACE}/${electionLeaseName("")}`)];
  const held = leases.map(({ object }) => object as Lease).filter(({ spec }) => spec.holderIdentity === name);
  await Promise.all(
    held.map(({ metadata: { name: election, resourceVersion } }) => {
      const target = { resource: LEASES as Resource, namespace: ELECTION_NAMESPACE, name: election };
      const body = { metadata: { resourceVersion }, spec: { holderIdentity: "" } };
      return pipeline.patch(caller, target, { type: "merge", body });
    }),
  );
}

type Watch = Pick<MachineWatch, "update" | "stop">;

export interface DeadMachinesOptions {
  readonly pipeline: RequestPipeline;
  readonly cache: WatchCache;
  readonly createWatch: (onRound: MachineWatchOptions["onRound"]) => Watch;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Watches the other machines. Runs on every server, since the dead one may have been the leader. */
export class DeadMachines {
  private readonly options: DeadMachinesOptions;
  private readonly watch: Watch;
  private hosts: readonly HostRecord[] = [];
  /** The addresses whose present silence is recorded, or is being recorded. */
  private readonly recorded = new Set<string>();

  constructor(options: DeadMachinesOptions) {
    this.options = options;
    this.watch = options.createWatch((findings) => this.follow(findings));
  }

  start(): void {
    subscribeHosts(this.options.cache, () => this.update());
    this.update();
  }

  stop(): void {
    this.watch.stop();
  }

  private update(): void {
    this.hosts = cachedHosts(this.options.cache);
    this.watch.update(watchedHosts(this.hosts));
  }

  private follow(findings: ReadonlyMap<string, Reachability>): void {
    const isDead = (address: string): boolean => findings.get(address)?.type === "dead";
    for (const address of this.recorded) if (!isDead(address)) this.recorded.delete(address);
    for (const host of this.hosts) if (isDead(host.address) && !this.recorded.has(host.address)) void this.record(host);
  }

  /** The next round repeats a failed attempt, unless the machine has responded. */
  private async record({ address, name }: HostRecord): Promise<void> {
    const { cache, clock, log, pipeline } = this.options;
    this.recorded.add(address);
    try {
      await recordDeath(pipeline, cache, name, clock.now());
      log.info("machine is dead", { machine: name });
    } catch (err) {
      this.recorded.delete(address);
      // Another server has usually been faster.
      if (!hasCode(err, "Conflict")) log.warn("failed to record dead machine", { machine: name, err });
    }
  }
}
