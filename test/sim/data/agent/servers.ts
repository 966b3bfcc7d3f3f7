import type { Event, KubeObject, Resource } from "@trireme/api";
import { TriremeError, sleepOn } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { MvccStore, restoreToNewCluster } from "@trireme/mvcc";
import {
  type MemoryApi,
  type MemoryRequest,
  type Network,
  SimulatedCluster,
  type VirtualProcess,
  createVirtualClient,
} from "@trireme/simulator";
import { createMemoryStore } from "@trireme/store-client";
import { createLogger } from "../../control/run.ts";
import { type Context, running } from "../machine/context.ts";
import { type Machine, Process } from "../machine/machine.ts";

/** The control plane, and the network between it and all its clients. */
export class Servers implements Network {
  cluster!: SimulatedCluster;
  /** The share of the requests that are lost or late, and of the events of watches that are late. */
  lossRate = 0;
  /** Returns the virtual time until which a process receives no events on a subject. */
  staleUntil: ((process: VirtualProcess, subject: string) => number) | undefined;
  /** The number of faults and operations that keep the servers down. */
  private outages = 1;
  private store = new MvccStore();
  private leaders: VirtualProcess[] = [];
  private readonly context: Context;
  private readonly observe: (api: MemoryApi) => void;
  private readonly watches: { close(): void }[] = [];
  private readonly nextWrites = new Map<Machine, PromiseWithResolvers<void>>();

  /** `observe` receives the API of the cluster, and that of each restored one. */
  constructor(context: Context, observe: (api: MemoryApi) => void) {
    this.context = context;
    this.observe = observe;
  }

  get isUp(): boolean {
    return this.outages === 0;
  }

  /** Gives stopped servers a new state. */
  async load(objects: readonly KubeObject[], store = this.store): Promise<void> {
    const { note, prng, time } = this.context;
    this.store = store;
    this.cluster = await SimulatedCluster.create({
      time,
      prng,
      objects,
      store: createMemoryStore(store),
      relayed: [],
      network: this,
      hasOwnAgents: true,
      model: () => ({ startMs: 0, runMs: Infinity, stopMs: 0, httpStatus: 200 }),
      log: createLogger(time, note),
      onEvent: this.record,
    });
    this.observe(this.cluster.api);
  }

  /** Returns the state that a restore of a backup of this moment yields. */
  backUp(): MvccStore {
    const member = { id: BigInt(this.store.revision), name: "server", peerUrls: [], clientUrls: [] };
    return restoreToNewCluster(this.store, { member, appliedIndex: 1 });
  }

  start(): void {
    this.outages -= 1;
    this.restartLeaders();
  }

  stop(): void {
    this.outages += 1;
    this.restartLeaders();
    for (const watch of this.watches.splice(0)) watch.close();
  }

  /** Kills the scheduler and the controllers, and starts new ones unless the servers are down. */
  restartLeaders(): void {
    for (const process of this.leaders) process.isAlive = false;
    this.leaders = this.isUp ? [this.cluster.start("scheduler"), this.cluster.start("controllers")] : [];
  }

  /** Returns whether the verdict was recorded. */
  async recordDeath({ name }: Machine): Promise<boolean> {
    if (!this.isUp) return false;
    const [result] = await Promise.allSettled([running.run(undefined, () => this.cluster.api.recordDeath(name))]);
    return result.status === "fulfilled";
  }

  /** Reads the store, without a request. */
  objects<T extends KubeObject>(resource: Resource<T>, namespace?: string): T[] {
    const all = this.cluster.api.objects(resource);
    return namespace === undefined ? all : all.filter(({ metadata }) => metadata.namespace === namespace);
  }

  /** Returns a client that outlasts a restore of the cluster. */
  connect(process: VirtualProcess, user: MemoryRequest["user"]): ApiClient {
    const api: Pick<MemoryApi, "call" | "objects" | "watch"> = {
      call: (request) => this.cluster.api.call(request),
      objects: (resource) => this.objects(resource),
      watch: async (request) => {
        this.checkReachable(process);
        const session = await running.run(undefined, () => this.cluster.api.watch(request));
        this.watches.push(session);
        const { signal } = request.body as { signal?: AbortSignal };
        if (signal?.aborted) session.close();
        signal?.addEventListener("abort", () => session.close(), { once: true });
        return session;
      },
    };
    return createVirtualClient({ api, network: this, process, user, onEvent: this.record });
  }

  /** Resolves when a process of the machine sends its next write, before that arrives. */
  nextWriteOf(machine: Machine): Promise<void> {
    if (!this.nextWrites.has(machine)) this.nextWrites.set(machine, Promise.withResolvers());
    return this.nextWrites.get(machine)!.promise;
  }

  isReachableFrom(process: VirtualProcess): boolean {
    return this.isUp && (!(process instanceof Process) || process.machine.isReachable);
  }

  checkReachable(process: VirtualProcess): void {
    if (!this.isReachableFrom(process))
      throw new TriremeError("ServiceUnavailable", "no server responds", { reason: "ServerUnreachable" });
  }

  async request(from: VirtualProcess, { verb }: MemoryRequest, execute: () => Promise<unknown>): Promise<unknown> {
    const { prng, time } = this.context;
    const isRead = verb === "get" || verb === "list";
    if (from instanceof Process && !isRead) {
      this.nextWrites.get(from.machine)?.resolve();
      this.nextWrites.delete(from.machine);
    }
    await sleepOn(time, prng.int(1, this.isReachableFrom(from) ? 10 : 3000));
    this.checkReachable(from);
    if (!this.isLossy(from)) return running.run(undefined, execute);
    if (isRead) throw new TriremeError("ServiceUnavailable", "no response");
    // The write may commit after its sender has given up.
    if (prng.int(0, 1) === 0) time.after(prng.int(0, 2000), () => void Promise.allSettled([this.isUp && execute()]));
    throw new TriremeError("Unknown", "no response");
  }

  messageDelays(): readonly number[] {
    return [1];
  }

  watchDelay(to: VirtualProcess, subject: string): number {
    const { prng, time } = this.context;
    this.checkReachable(to);
    const staleMs = Math.max(0, (this.staleUntil?.(to, subject) ?? 0) - time.monotonic());
    return staleMs + prng.int(1, this.isLossy(to) ? 5000 : 20);
  }

  /** Users have a reliable connection, so that the oracle has the outcome of their requests. */
  private isLossy({ name }: VirtualProcess): boolean {
    return name !== "user" && this.context.prng.next() < this.lossRate;
  }

  private readonly record = ({ involvedObject, message, reason, type }: Event): void => {
    if (type === "Warning") this.context.note(`event ${reason} of ${involvedObject.name}: ${message}`);
  };
}
