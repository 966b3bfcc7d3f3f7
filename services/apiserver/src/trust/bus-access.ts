import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { loadBusIdentities } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";
import { cachedHosts, subscribeHosts } from "../auth/node/host-records.ts";
import type { ApiserverConfig } from "../config.ts";
import type { WatchCache } from "../storage/watch-cache.ts";

/** Keeps this server's NATS open to the recorded servers only. */
export class BusAccess {
  private readonly config: ApiserverConfig;
  private readonly cache: WatchCache;
  private readonly log: Logger;

  constructor(config: ApiserverConfig, cache: WatchCache, log: Logger) {
    this.config = config;
    this.cache = cache;
    this.log = log;
  }

  /** Returns the key that this server's record must have, or undefined if it has no NATS, as in tests. */
  async routeKey(): Promise<string | undefined> {
    return this.hasNats() ? (await loadBusIdentities()).routeKeyOf(this.config.pkiDir) : undefined;
  }

  start(): void {
    const update = (): void =>
      void this.update().catch((err: unknown) => this.log.error("failed to update the NATS configuration", { err }));
    subscribeHosts(this.cache, update);
    update();
  }

  stop(): void {}

  /** Derives the configuration and this server's credentials from the records and the shared keys. Idempotent. */
  async update(): Promise<void> {
    if (!this.hasNats()) return;
    const { name, address, clusterName, pkiDir } = this.config;
    const { readBusServers, writeBusFiles } = await loadBusIdentities();
    const recorded = cachedHosts(this.cache).filter(({ role }) => role === "server");
    // Without its own record, the cache is still empty, or this server is removed and its clients need time to leave.
    const servers = recorded.some((one) => one.name === name) ? recorded : (readBusServers(pkiDir) ?? []);
    writeBusFiles({ name, address, role: "server", dir: dirname(pkiDir) }, clusterName, servers);
  }

  private hasNats(): boolean {
    return this.config.natsUrls.length > 0 && existsSync(`${this.config.pkiDir}/nats.conf`);
  }
}
