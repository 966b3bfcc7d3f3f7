import { readFileSync } from "node:fs";
import { Agent, get } from "node:https";
import { createSecureContext } from "node:tls";
import { PingTimeout, sleep, systemClock } from "@trireme/base";
import type { TlsFiles } from "@trireme/pki";
import { type CheckResult, type ServerHealth, UNKNOWN_HEALTH, decideHealth } from "./decide.ts";

/** Interval between health checks. These are HTTP requests, since a frozen server still accepts TCP connections. */
const CHECK_INTERVAL_MS = 250;
/** A pending check reports a timeout each time this interval elapses. It grows while responses are slow. */
const CHECK_TIMEOUT_MS = { min: 500, max: 2000 };
/** A check is started again after this many timeouts, since TCP retransmits ever more rarely during a partition. */
const ABORT_AFTER_TIMEOUTS = 10;
/** Checks pause this long after the last client has disconnected. */
const IDLE_AFTER_MS = 5_000;
/** After a pause, how long to wait for other servers once one is ready, so that a burst of clients is balanced. */
const RESUME_GRACE_MS = 20;

/** A server that is being health-checked. */
export interface WatchedServer {
  readonly name: string;
  readonly address: string;
}

/** Notified when a server's health changes. */
export interface HealthListener {
  onChange(server: WatchedServer, inRotation: boolean): void;
  /** Called when a server accepts connections but does not respond, which would leave its clients hanging. */
  onUnresponsive(server: WatchedServer): void;
}

/** Checks `/readyz` of all servers, over one connection each, while there are clients. */
export class HealthChecker {
  private readonly health = new Map<string, ServerHealth>();
  private readonly watched = new Map<string, WatchedServer>();
  private agent: Agent;
  private readonly port: number;
  private readonly listener: HealthListener;
  private readonly hasClients: () => boolean;
  private readonly hasSent: (name: string, ms: number) => boolean;
  private readonly timeouts = new WeakMap<WatchedServer, PingTimeout>();
  private readonly idleAfterMs: number;
  private usedAt = performance.now();
  /** Servers without a running or scheduled check. */
  private readonly paused = new Set<WatchedServer>();
  /** Names of servers whose last result predates a pause. */
  private readonly stale = new Set<string>();
  private reported = Promise.withResolvers<void>();
  private stopped = false;

  constructor(options: {
    readonly servers: readonly WatchedServer[];
    readonly port: number;
    readonly caFile: string;
    /** Client certificate for health checks, since overloaded servers drop unauthenticated connections first. */
    readonly certFile?: string;
    readonly keyFile?: string;
    readonly listener: HealthListener;
    readonly hasClients: () => boolean;
    /** Whether a server has sent data to a client within the last `ms` milliseconds. */
    readonly hasSent: (name: string, ms: number) => boolean;
    readonly idleAfterMs?: number;
  }) {
    this.hasSent = options.hasSent;
    this.hasClients = options.hasClients;
    this.idleAfterMs = options.idleAfterMs ?? IDLE_AFTER_MS;
    this.port = options.port;
    this.listener = options.listener;
    const { caFile, certFile, keyFile } = options;
    const identity =
      certFile === undefined || keyFile === undefined
        ? {}
        : { cert: readFileSync(certFile), key: readFileSync(keyFile) };
    this.agent = new Agent({
      secureContext: createSecureContext({ ca: readFileSync(caFile), ...identity }),
      keepAlive: true,
    });
    this.setServers(options.servers);
  }

  /** Replaces the CA and the client certificate. The connections of the previous agent close when idle. */
  setTls({ ca, cert, key }: TlsFiles): void {
    this.agent = new Agent({ secureContext: createSecureContext({ ca, cert, key }), keepAlive: true });
  }

  /** Replaces the list of servers. Removed ones leave the rotation, and their connections are reset. */
  setServers(servers: readonly WatchedServer[]): void {
    for (const [name, server] of this.watched) {
      if (servers.some((one) => one.name === name && one.address === server.address)) continue;
      this.watched.delete(name);
      this.health.delete(name);
      this.paused.delete(server);
      this.markCurrent(name);
      this.listener.onUnresponsive(server);
    }
    for (const server of servers) {
      if (this.watched.has(server.name)) continue;
      this.watched.set(server.name, server);
      this.timeouts.set(server, new PingTimeout(systemClock, CHECK_TIMEOUT_MS.min, CHECK_TIMEOUT_MS.max));
      this.watch(server);
    }
  }

  /** Whether new connections should go to this server. */
  isReady(name: string): boolean {
    return !this.stale.has(name) && this.health.get(name)?.inRotation === true;
  }

  /** Resumes paused checks. Resolves once a server is known to be ready, or all have been checked. */
  async refresh(): Promise<void> {
    this.usedAt = performance.now();
    for (const server of this.paused) this.watch(server);
    this.paused.clear();
    while (this.stale.size > 0 && ![...this.watched.keys()].some((name) => this.isReady(name)))
      await this.reported.promise;
    if (this.stale.size > 0) await sleep(RESUME_GRACE_MS);
  }

  private markCurrent(name: string): void {
    if (!this.stale.delete(name)) return;
    this.reported.resolve();
    this.reported = Promise.withResolvers();
  }

  stop(): void {
    this.stopped = true;
    this.agent.destroy();
  }

  private watch(server: WatchedServer): void {
    const isWatched = (): boolean => !this.stopped && this.watched.get(server.name) === server;
    const report = (result: CheckResult): void => {
      if (!isWatched()) return;
      const before = this.health.get(server.name) ?? UNKNOWN_HEALTH;
      const isAnotherReady = [...this.watched.keys()].some(
        (name) => name !== server.name && this.isReady(name) && this.health.get(name)?.timeouts === 0,
      );
      const { health, resetConnections } = decideHealth(before, result, isAnotherReady);
      this.health.set(server.name, health);
      this.markCurrent(server.name);
      if (health.inRotation !== before.inRotation) this.listener.onChange(server, health.inRotation);
      if (resetConnections) this.listener.onUnresponsive(server);
    };
    void this.check(server, report).then(() => {
      if (!isWatched()) return;
      if (this.hasClients()) this.usedAt = performance.now();
      if (performance.now() - this.usedAt < this.idleAfterMs) {
        setTimeout(() => this.watch(server), CHECK_INTERVAL_MS);
        return;
      }
      this.paused.add(server);
      this.stale.add(server.name);
    });
  }

  /** Runs one check. Reports each timeout while waiting, and then the result unless the check was aborted. */
  private async check(server: WatchedServer, report: (result: CheckResult) => void): Promise<void> {
    const timeout = this.timeouts.get(server)!;
    const { promise: result, resolve } = Promise.withResolvers<CheckResult>();
    const target = { host: server.address, port: this.port, path: "/readyz", agent: this.agent };
    const request = get(target, (response) => {
      response.resume();
      response.once("end", () => resolve(response.statusCode === 200 ? "ready" : "notReady"));
      response.once("error", () => resolve("refused"));
    });
    request.on("error", () => resolve("refused"));
    let isAborted = false;
    const hasEnded = result.then(() => !isAborted);
    for (let count = 0; count < ABORT_AFTER_TIMEOUTS; count++) {
      if (await timeout.wait(hasEnded)) return report(await result);
      report(this.hasSent(server.name, timeout.ms) ? "slow" : "timeout");
    }
    isAborted = true;
    request.destroy();
  }
}
