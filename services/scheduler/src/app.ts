import { ActorSystem } from "@trireme/actor";
import { NODES, PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES, PODS } from "@trireme/api";
import type { Clock, Prng } from "@trireme/base";
import type { Bus } from "@trireme/bus";
import type { ApiClient } from "@trireme/client";
import {
  type LeasePort,
  Leadership,
  waitForFreshCaches,
  createEventRecorder,
  createInformerFactory,
} from "@trireme/controller";
import type { Logger, Registry } from "@trireme/telemetry";
import { SCHEDULER_NAME } from "./core.ts";
import { createInformers } from "./informers.ts";
import { createSchedulerMetrics } from "./metrics.ts";
import { Scheduler } from "./scheduler.ts";

export interface SchedulerAppOptions {
  readonly identity: string;
  /** Creates an API client whose writes carry the fencing token returned by `fence`. */
  readonly connect: (fence: () => string | undefined) => ApiClient;
  /** Access to the leader election Lease, through a client that sends no fencing token. */
  readonly leases: LeasePort;
  readonly bus: Bus | undefined;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly log: Logger;
  readonly registry: Registry;
}

/** The scheduler of one server. It runs only while the server is the leader, like its informers. */
export interface SchedulerApp {
  start(): void;
  stop(): Promise<void>;
  readonly leadership: Pick<Leadership, "isLeader" | "holder">;
}

/** Creates the scheduler. Call `start` to run it. */
export function createSchedulerApp(options: SchedulerAppOptions): SchedulerApp {
  const { bus, clock, log, registry, identity, prng } = options;
  const client = options.connect(() => leadership.fence());
  const factory = createInformerFactory({ client, ...(bus === undefined ? {} : { bus }), clock, log, registry });
  const informers = createInformers(factory);
  const { pods, nodes, claims, volumes } = informers;
  const system = new ActorSystem({ component: "scheduler", clock, log, registry });
  const events = createEventRecorder({ client, component: SCHEDULER_NAME, host: identity, clock, log });
  const metrics = createSchedulerMetrics(registry);
  const scheduler = new Scheduler({
    client,
    ...informers,
    system,
    events,
    clock,
    prng,
    log,
    metrics,
    onFenced: () => leadership.fenced(),
  });
  const leadership = new Leadership({
    name: "scheduler",
    identity,
    leases: options.leases,
    catchUp: async (signal, revision) => {
      factory.start();
      await factory.synced();
      const sources = [
        { resource: PODS, informer: pods },
        { resource: NODES, informer: nodes },
        { resource: PERSISTENTVOLUMECLAIMS, informer: claims },
        { resource: PERSISTENTVOLUMES, informer: volumes },
      ];
      const behind = sources.filter(({ informer }) => informer.revision < revision);
      await waitForFreshCaches(client, behind, signal, clock);
    },
    onStartedLeading: () => scheduler.startLeading(),
    onStoppedLeading: () => scheduler.stopLeading(),
    onStandby: () => factory.stop(),
    clock,
    log,
    registry,
  });

  return {
    leadership,
    start: () => leadership.start(),
    async stop() {
      await leadership.stop();
      scheduler.stopLeading();
      events.stop();
      factory.stop();
      client.close();
    },
  };
}
