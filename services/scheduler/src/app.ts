import { ActorSystem } from "@trireme/actor";
import { NODES, PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES, PODS } from "@trireme/api";
import {
  type ComponentClients,
  Leadership,
  createEventRecorder,
  createInformerFactory,
  waitForFreshCaches,
} from "@trireme/controller";
import { SCHEDULER_NAME } from "./core.ts";
import { createInformers } from "./informers.ts";
import { createSchedulerMetrics } from "./metrics.ts";
import { Scheduler } from "./scheduler.ts";

export type SchedulerAppOptions = Omit<ComponentClients, "disconnect">;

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
