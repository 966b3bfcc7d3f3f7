import { dirname } from "node:path";
import {
  CONFIGMAPS,
  HOSTNAME_LABEL,
  type KubeObject,
  NAMESPACES,
  NODES,
  PERSISTENTVOLUMES,
  type PersistentVolume,
} from "@trireme/api";
import { type TriremeError, sleep, within } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { SETTINGS_CONFIGMAP, claimKeyOf, clusterSettings, ownersOnNode } from "@trireme/contracts";
import { VirtualProcess } from "@trireme/simulator";
import { pick } from "../control/scenario.ts";
import { Agent, type AgentOptions, BUCKET, SHUTDOWN_FILE, nodeManifest } from "./agent/agent.ts";
import { type Destination, Repositories } from "./agent/repositories.ts";
import { Servers } from "./agent/servers.ts";
import { Applications } from "./applications.ts";
import { Ledger } from "./ledger.ts";
import { type Context, running } from "./machine/context.ts";
import { Machine } from "./machine/machine.ts";
import { MAX_LOSS_MS, type Project, type Service, claimsOf } from "./projects.ts";
import { recordChanges } from "./timeline.ts";

/** In GiB. Two machines have just the memory for all projects. */
const MEMORY = 2;
const ON_PEERS = { "backup.peers": "on" };
const IN_BUCKET = { "backup.repository": "s3:https://example.com/backups" };
/** Longer than the time between two copies of a volume with `max_loss`. */
const NEXT_WRITE_MS = 10_000;
/** The timing of the failure detector. */
const ROUND_MS = 1000;
const VERDICT_MS = 3000;

export const ADMIN = { name: "admin", groups: ["system:masters"] };
/** The waits of a user. The round limits them. */
export const PATIENT = {
  intervalMs: 500,
  timeoutMs: Infinity,
  message: "",
  retryIf: ({ retryable }: TriremeError) => retryable,
};

/** The machines, servers and projects of one seed. */
export class World {
  readonly context: Context;
  readonly projects: readonly Project[];
  readonly servers: Servers;
  readonly ledger: Ledger;
  readonly applications: Applications;
  readonly repositories = new Repositories();
  /** An administrator's client. */
  readonly client: ApiClient;
  /** Without the machines that were destroyed. */
  machines: Machine[] = [];
  /** The machine that stays off or cut off for a whole round. */
  lost: { readonly machine: Machine; readonly how: "power" | "network" } | undefined;
  /** Whether the agents take all that they keep for a period as older than that period. */
  isExpiring = false;
  readonly agents = new Map<string, Agent>();
  private readonly settings: Record<string, string>;
  private readonly agentOptions: AgentOptions;
  /** Without verdicts, only heartbeats show the loss of a machine, as beside monitors of 0.5.0. */
  private readonly hasVerdicts: boolean;

  constructor(context: Context, projects: readonly Project[]) {
    this.context = context;
    this.projects = projects;
    this.servers = new Servers(context, (api) => recordChanges(context, api));
    this.ledger = new Ledger(context);
    this.client = this.servers.connect(new VirtualProcess(context.time, "user"), ADMIN);
    const destinations = pick(context.prng, [ON_PEERS, IN_BUCKET, { ...ON_PEERS, ...IN_BUCKET }]);
    const keepSeconds = pick(context.prng, ["0", "20", "86400"]);
    this.settings = { ...destinations, "backup.verify-days": "0", "volumes.keep-deleted-seconds": keepSeconds };
    this.hasVerdicts = context.prng.int(0, 3) > 0;
    this.applications = new Applications(context, this.servers, this.ledger);
    this.agentOptions = {
      servers: this.servers,
      repositories: this.repositories,
      settings: clusterSettings(this.settings),
      destination: (name) => (name === BUCKET ? this.bucket() : this.holder(name)),
      entrypoint: (container) => this.applications.run(container),
      isExpiring: () => this.isExpiring,
    };
    for (const { claims, service } of this.services())
      for (const claim of service.protection === "max_loss" ? claims : [])
        this.ledger.maxLossMs.set(claim, MAX_LOSS_MS);
  }

  async start(objects: readonly KubeObject[]): Promise<void> {
    this.context.note(`settings: ${JSON.stringify(this.settings)}`);
    await this.servers.load(objects);
    this.servers.start();
    const { name, namespace } = SETTINGS_CONFIGMAP;
    await this.client.resource(CONFIGMAPS, namespace).patch(name, { type: "merge", body: { data: this.settings } });
    while (this.machines.length < 3) await this.addMachine();
    await sleep(2000);
  }

  async addMachine(): Promise<void> {
    const machine = new Machine(this.context, `node${this.agents.size + 1}`);
    await this.client.resource(NODES).create(nodeManifest(machine.name, MEMORY));
    this.machines.push(machine);
    this.revive(machine);
    if (this.hasVerdicts) void this.watch(machine);
  }

  /** Declares a machine dead once in each period in which it is off or cut off for long enough. */
  private async watch(machine: Machine): Promise<void> {
    let silentMs = 0;
    let isRecorded = false;
    for (; ; await sleep(ROUND_MS)) {
      silentMs = machine.isReachable ? 0 : silentMs + ROUND_MS;
      if (silentMs <= VERDICT_MS) isRecorded = false;
      else if (!isRecorded) isRecorded = await this.declareDead(machine);
    }
  }

  async declareDead(machine: Machine): Promise<boolean> {
    if (!(await this.servers.recordDeath(machine))) return false;
    this.context.note(`${machine.name} is declared dead`);
    this.context.count("verdicts");
    return true;
  }

  /** Starts a machine and its agent, unless they run, or the machine has to stay off. */
  revive(machine: Machine): void {
    if (!this.machines.includes(machine) || (this.lost?.machine === machine && this.lost.how === "power")) return;
    if (machine.powerCuts > 0) return;
    if (machine.bootedAt === undefined) {
      machine.powerOn();
      machine.disk.remove(dirname(SHUTDOWN_FILE));
    }
    if (machine.isRunning("agent")) return;
    const process = machine.spawn("agent");
    machine.note("the agent starts");
    this.agents.set(
      machine.name,
      running.run(process, () => new Agent(process, this.agentOptions)),
    );
  }

  /** In half of the calls, waits until a write of the machine is under way, so that a fault leaves it in doubt. */
  async awaitMoment(machine: Machine): Promise<void> {
    const { prng, time } = this.context;
    if (prng.int(0, 1) === 0) await within(time, NEXT_WRITE_MS, this.servers.nextWriteOf(machine));
  }

  lose(machine: Machine, how: "power" | "network"): void {
    this.context.note(`FAULT: ${machine.name} loses its ${how}, and stays down`);
    this.lost = { machine, how };
    if (how === "power") machine.powerOff();
    else machine.cuts += 1;
  }

  bringBack(): void {
    if (this.lost === undefined) return;
    const { how, machine } = this.lost;
    this.context.note(`REPAIR: ${machine.name} has its ${how} again`);
    this.lost = undefined;
    if (how === "power") this.revive(machine);
    else machine.cuts -= 1;
  }

  services(): { project: Project; service: Service; claims: string[] }[] {
    return this.projects.flatMap((project) =>
      project.services.map((service) => ({ project, service, claims: claimsOf(project, service) })),
    );
  }

  volumeOf(claim: string): PersistentVolume | undefined {
    return this.servers.objects(PERSISTENTVOLUMES).find((volume) => claimKeyOf(volume) === claim);
  }

  /** Returns the machine that the API names for a claim. */
  homeOf(claim: string): Machine | undefined {
    const name = this.volumeOf(claim)?.metadata.labels?.[HOSTNAME_LABEL];
    return this.machines.find((machine) => machine.name === name);
  }

  /** Returns the GiB that the services with volumes on a machine leave. Negative if they do not all fit. */
  roomOn(machine: Machine): number {
    const tied = this.services().filter(({ claims }) => this.homeOf(claims[0]!) === machine);
    return tied.reduce((room, { service }) => room - service.memory, MEMORY);
  }

  private holder(name: string): Destination {
    const { machine } = this.agents.get(name)!.process;
    const isServing = (): boolean => machine.isReachable && machine.isRunning("agent");
    return {
      name,
      now: () => machine.now(),
      ownersOn: (node) => (isServing() ? this.agents.get(name)!.ownersOn(node) : undefined),
    };
  }

  private bucket(): Destination {
    const { context, servers } = this;
    const namespace = (name: string) => servers.objects(NAMESPACES).find(({ metadata }) => metadata.name === name);
    return {
      name: BUCKET,
      now: () => context.time.now(),
      ownersOn: (node) =>
        servers.isUp ? ownersOnNode(node, servers.objects(PERSISTENTVOLUMES), namespace) : undefined,
    };
  }
}
