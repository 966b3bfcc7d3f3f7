import { randomUUID } from "node:crypto";
import { type Socket, createSocket } from "node:dgram";
import { join } from "node:path";
import { ELECTION_PORT, type Ipv4, MONITOR_PORT, type NodeCondition, externalIpv4, parseIpv4 } from "@trireme/api";
import { type Clock, untilNextPeriod } from "@trireme/base";
import {
  ADDRESS_HOLDER,
  ADDRESS_HOOK_FILE,
  type ClusterSettings,
  HOOK_FAILED,
  electsHolder,
  handOverOf,
  isShuttingDown,
  parseMonitorMessage,
} from "@trireme/contracts";
import { isAnnounced } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";
import { hookRunner, inspectHook } from "@trireme/system";
import type { NodeCache } from "../../cluster/informers.ts";
import type { ElectedAddress } from "../network/announcer.ts";
import {
  ROUND_MS,
  SILENT_ROUNDS,
  candidatesOf,
  confirmationOf,
  newElection,
  nextElection,
  successorWait,
} from "./election.ts";
import { AddressHook, HOOK_SECONDS } from "./hook.ts";

/** Marks the holder of a cluster that has a hook but no virtual IP. */
const PLACEHOLDER = parseIpv4("127.84.0.1")!;

export interface VirtualIpOptions {
  readonly config: { readonly name: string; readonly address: string; readonly dir: string };
  readonly settings: { readonly current: ClusterSettings };
  readonly nodes: Pick<NodeCache, "get" | "hasSynced" | "list">;
  readonly servers: () => readonly string[];
  /** Whether the node's rules forward the address. */
  readonly isServing: () => boolean;
  /** Whether the cluster has removed the node. Its former peers then ignore its pings, like dead ones. */
  readonly isRemoved: () => boolean;
  /** Called after each round. */
  readonly onRound: () => void;
  /** Called about a second before a peer takes the address that this node has handed over. */
  readonly onMove: (ip: Ipv4) => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Takes part in the election of the virtual IP's holder, and runs the hook there. Peers are judged by their monitors,
 * which report the kernel's addresses, so a busy or restarting agent does not move the address.
 */
export class VirtualIp {
  /** The Node's condition. Undefined unless the node is a candidate. */
  condition: NodeCondition | undefined;
  private readonly options: VirtualIpOptions;
  private readonly hookPath: string;
  private readonly hook: AddressHook;
  private election = newElection(false);
  /** The result of the last round. */
  private result: ElectedAddress | undefined;
  /** The peers of recent pings by their random ids, which a forged response lacks. One map for each round. */
  private pings: ReadonlyMap<string, string>[] = [];
  private responses = new Map<string, boolean>();
  private roundAt = 0;
  /** The rounds until `onMove`. Undefined unless the node has just handed the address over. */
  private roundsToMove: number | undefined;
  private socket: Socket | undefined;
  private cancel: (() => void) | undefined;

  constructor(options: VirtualIpOptions) {
    this.options = options;
    this.hookPath = join(options.config.dir, ADDRESS_HOOK_FILE);
    this.hook = new AddressHook(hookRunner(this.hookPath, HOOK_SECONDS, options.log), options.clock);
  }

  /** Undefined unless the nodes elect a holder. After a stall, the announcer may ask before the next round. */
  get elected(): ElectedAddress | undefined {
    const { result } = this;
    return result && this.hasLapsed(result.ip) ? { ...result, isHeld: false, confirmation: undefined } : result;
  }

  /** Starts the rounds if the settings require them. Idempotent. */
  start(): void {
    if (this.cancel === undefined) this.round();
  }

  /** Leaves the address in place for the next agent. */
  stop(): void {
    this.cancel?.();
    this.cancel = undefined;
    this.hook.update(undefined);
    this.socket?.close();
    this.socket = undefined;
  }

  private round(): void {
    const { clock, onRound, settings } = this.options;
    if (electsHolder(settings.current)) {
      this.cancel = clock.after(untilNextPeriod(clock, ROUND_MS), () => this.round());
      this.elect(parseIpv4(settings.current["network.virtual-ip"]) ?? PLACEHOLDER);
    } else {
      this.stop();
      this.result = undefined;
      this.condition = undefined;
    }
    onRound();
  }

  private elect(ip: Ipv4): void {
    const { clock, config, isRemoved, isServing, log, nodes, servers } = this.options;
    const self = config.address;
    const isLate = this.result !== undefined && this.isLate();
    if (ip !== this.result?.ip || this.hasLapsed(ip)) {
      this.election = newElection(isAnnounced(ip));
      this.pings = [];
      this.responses.clear();
    }
    // An agent that starts without the API has only the saved list of servers.
    const candidates = nodes.hasSynced ? candidatesOf(nodes.list(), servers()) : [...new Set([...servers(), self])];
    const own = nodes.get("", config.name);
    // After the hand-over, the node is a candidate again, so that a cluster of drained nodes keeps its address.
    const isHandingOver = own !== undefined && handOverOf(own) === "Moving" && this.election.responding.size > 0;
    const isLeaving = isRemoved() || isHandingOver || (own !== undefined && isShuttingDown(own));
    const phase = isLeaving ? "leaving" : isServing() ? "serving" : "starting";
    const last = this.election;
    const { responses } = this;
    this.election = nextElection(last, { self, candidates, responses, phase, isLate });
    this.responses = new Map();
    this.roundAt = clock.monotonic();
    const { isHolder, responding, silent } = this.election;
    if (isHolder !== last.isHolder) {
      log.info(isHolder ? "became address holder" : "no longer address holder", { ip, silent: [...silent] });
    }
    if (isLeaving && last.isHolder) this.roundsToMove = successorWait(this.election, self, candidates);
    this.countDown(ip);
    const confirmation = confirmationOf(this.election);
    this.result = { ip, isHeld: isHolder, expires: responding.size > 0, confirmation };
    const problem = this.runHook(confirmation);
    this.condition = candidates.includes(self) ? conditionOf(isHolder, problem) : undefined;
    this.ping([...responding.keys(), ...silent], ip);
  }

  private countDown(ip: Ipv4): void {
    const rounds = this.election.isHolder ? undefined : this.roundsToMove;
    if (rounds === 0) this.options.onMove(ip);
    this.roundsToMove = rounds ? rounds - 1 : undefined;
  }

  private isLate(): boolean {
    return this.options.clock.monotonic() - this.roundAt >= SILENT_ROUNDS * ROUND_MS;
  }

  /**
   * Whether the node has stalled and lacks the address, which may have expired meanwhile. What it knows of its peers is
   * then outdated. Taking the address back would send visitors to pods that the cluster has replaced.
   */
  private hasLapsed(ip: Ipv4): boolean {
    return this.isLate() && !isAnnounced(ip);
  }

  /** Returns why the hook fails. Every candidate checks its file, so that a missing one is reported before a move. */
  private runHook(confirmation: string | undefined): string | undefined {
    const { config, nodes, settings } = this.options;
    const { problem, version } = settings.current["network.address-hook"] === "on" ? inspectHook(this.hookPath) : {};
    const own = nodes.get("", config.name);
    const variables = {
      VIRTUAL_IP: settings.current["network.virtual-ip"],
      NODE_NAME: config.name,
      NODE_ADDRESS: config.address,
      NODE_PUBLIC_ADDRESS: (own && externalIpv4(own)) ?? config.address,
      NODE_PROVIDER_ID: own?.spec?.providerID ?? "",
    };
    const isDue = confirmation !== undefined && version !== undefined && own !== undefined;
    this.hook.update(isDue ? JSON.stringify([confirmation, version, variables]) : undefined, variables);
    return problem ?? this.hook.problem;
  }

  private ping(peers: readonly string[], address: Ipv4): void {
    const pings = new Map(peers.map((peer) => [randomUUID(), peer]));
    this.pings = [...this.pings.slice(1 - SILENT_ROUNDS), pings];
    this.socket ??= this.open();
    // A datagram that cannot be sent is lost, which makes the peer silent.
    for (const [id, peer] of pings)
      this.socket.send(JSON.stringify({ type: "ping", id, address }), MONITOR_PORT, peer, () => undefined);
  }

  private open(): Socket {
    const { config, log } = this.options;
    const socket = createSocket("udp4", (data) => {
      const message = parseMonitorMessage(data.toString());
      if (message?.type !== "pong") return;
      const peer = this.pings.find((round) => round.has(message.id))?.get(message.id);
      if (peer !== undefined) this.responses.set(peer, message.holds === true);
    });
    socket.on("error", (err) => log.warn("failed to ping monitors", { err }));
    // Firewalls admit the machine's own address, which may not be the source of its route. They can
    // close only a fixed port, at which a flood would otherwise crowd out the responses.
    return socket.bind(ELECTION_PORT, config.address).unref();
  }
}

function conditionOf(isHolder: boolean, problem: string | undefined): NodeCondition {
  return {
    type: ADDRESS_HOLDER,
    status: isHolder ? "True" : "False",
    reason: problem === undefined ? (isHolder ? "Elected" : "Candidate") : HOOK_FAILED,
    message: problem ?? `the node ${isHolder ? "holds" : "can take over"} the cluster's address`,
  };
}
