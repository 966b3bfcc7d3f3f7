import { type Event, type KubeObject, type Resource } from "@trireme/api";
import { type MemoryApi, type MemoryApiOptions, startMemoryApi } from "@trireme/apiserver";
import { type Prng, sleepOn } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { type DrainEvent, type DrainOptions, drainNode, handOver, setUnschedulable } from "@trireme/controller";
import { createControllersApp } from "@trireme/controllers";
import { createSchedulerApp } from "@trireme/scheduler";
import { type Logger, type Registry, noopMetric } from "@trireme/telemetry";
import { Agents, type PodModel } from "./agents.ts";
import { type Connection, createVirtualClient, createVirtualLeases } from "./client.ts";
import { type Network, RELIABLE_NETWORK, VirtualBus } from "./network.ts";
import { VirtualProcess, type VirtualTime } from "./virtual-time.ts";

export type Component = "scheduler" | "controllers";

export interface ClusterOptions extends Pick<MemoryApiOptions, "store"> {
  readonly time: VirtualTime;
  readonly objects: readonly KubeObject[];
  /** Resources whose events are published on the bus. Informers of the others watch the API. */
  readonly relayed: readonly Resource[];
  readonly model: PodModel;
  /** Whether the caller runs the agents of the nodes. The model then only responds to probes. */
  readonly hasOwnAgents?: boolean;
  /** The network used by the scheduler and the controllers. Agents and users have a reliable one. */
  readonly network: Network;
  readonly prng: Prng;
  readonly log: Logger;
  readonly onEvent?: (event: Event) => void;
}

const CONFIG = { serviceCidr: "10.96.0.0/16", rootCa: "simulated", defaultTolerationSeconds: 5 };
const USERS = { scheduler: "system:kube-scheduler", controllers: "system:kube-controller-manager" };

const discard = () => ({ ...noopMetric, series: () => noopMetric });
const NO_METRICS: Registry = {
  contentType: "",
  counter: discard,
  gauge: discard,
  histogram: discard,
  render: async () => "",
};

/** The real apiserver pipeline, scheduler and controllers with modelled agents, in virtual time. */
export class SimulatedCluster {
  readonly api: MemoryApi;
  readonly agents: Agents;
  /** An administrator's client. */
  readonly client: ApiClient;
  readonly bus: VirtualBus;
  private readonly options: ClusterOptions;

  /** Starts the API and the agents. */
  static async create(options: ClusterOptions): Promise<SimulatedCluster> {
    const { time, objects, relayed, network, store, log } = options;
    const hub = new VirtualBus();
    const clock = new VirtualProcess(time, "apiserver");
    const bus = hub.connect(clock, network);
    const api = await startMemoryApi({ ...CONFIG, objects, relayed, store, bus, clock, log });
    return new SimulatedCluster(options, hub, api);
  }

  private constructor(options: ClusterOptions, bus: VirtualBus, api: MemoryApi) {
    const { time, model } = options;
    const process = new VirtualProcess(time, "admin");
    const user = { name: "admin", groups: ["system:masters"] };
    this.options = options;
    this.bus = bus;
    this.api = api;
    this.client = createVirtualClient({ api, network: RELIABLE_NETWORK, process, user });
    this.agents = new Agents({ api, client: this.client, bus: bus.connect(process, RELIABLE_NETWORK), time, model });
    if (options.hasOwnAgents !== true) this.agents.start();
  }

  /** Starts a candidate of a component. The name of the process is its identity in the election. */
  start(component: Component, identity: string = component): VirtualProcess {
    const { time, network, prng, log, model, onEvent } = this.options;
    const process = new VirtualProcess(time, identity);
    const user = { name: USERS[component], groups: ["system:authenticated"] };
    const connection: Connection = { api: this.api, network, process, user, model, onEvent };
    const options = {
      identity,
      connect: (fence: () => string | undefined) => createVirtualClient({ ...connection, fence }),
      leases: createVirtualLeases(connection),
      bus: this.bus.connect(process, network),
      clock: process,
      prng,
      log: log.child({ process: identity }),
      registry: NO_METRICS,
    };
    (component === "scheduler"
      ? createSchedulerApp(options)
      : createControllersApp({ ...options, ...CONFIG, rootCa: { ca: CONFIG.rootCa } })
    ).start();
    return process;
  }

  /** Cordons nodes and drains them in order, as `tri node drain` does. */
  async drain(nodes: readonly string[], options: DrainOptions, report: (event: DrainEvent) => void): Promise<void> {
    const { time } = this.options;
    const sleep = (ms: number): Promise<void> => sleepOn(time, ms);
    const context = { client: this.client, now: () => time.now(), sleep, deadline: Infinity, report };
    for (const node of nodes) await setUnschedulable(this.client, node, true);
    for (const node of nodes) {
      if (!options.podSelector) await handOver(context, node);
      await drainNode(context, node, options);
    }
  }
}
