import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { EndpointSlice } from "@trireme/api";
import { type Bus, type NatsCredentials, createNatsBus } from "@trireme/bus";
import { ServerDirectory, type ServerSwitch } from "@trireme/controller";
import { LiveIdentity, applyRotation } from "@trireme/pki";
import { createStoreClient } from "@trireme/store-client";
import { type Logger, type Registry, createRegistry } from "@trireme/telemetry";
import { type Apiserver, type ApiserverDeps, createApiserver } from "./app.ts";
import type { ApiserverConfig } from "./config.ts";

export interface ConnectedApiserver extends Pick<Apiserver, "cached" | "clusterStatus" | "holderOf" | "onMachines"> {
  start(): Promise<void>;
  /** Stops the apiserver and closes its connections. */
  stop(): Promise<void>;
}

/**
 * Creates an apiserver connected to the store and the bus. Certificates and credentials are read from `pkiDir`.
 * `more.store` replaces the connection to the store.
 */
export async function connectApiserver(
  config: ApiserverConfig,
  log: Logger,
  more: Partial<
    Pick<
      ApiserverDeps,
      "hasMonitors" | "isNatsUp" | "metricsEndpoints" | "pruneOffSite" | "sockets" | "startGateway" | "store"
    >
  > = {},
): Promise<ConnectedApiserver> {
  await applyRotation(config.pkiDir);
  const metrics = createRegistry();
  const { apiServers, natsUrls, storeEndpoints, serversFile: file } = config;
  const servers = new ServerDirectory({ apiServers, natsUrls, file, writes: true, log });
  const storeTls = new LiveIdentity({ dir: config.pkiDir, name: "store-apiserver", ca: "store-ca" }, (err) => {
    log.error("failed to reload the client certificate for the store, keeping the previous one", { err });
  });
  const connect = (endpoints: readonly string[]) => createStoreClient({ endpoints, tls: storeTls });
  const connected = more.store === undefined ? connect(servers.addressesOn(storeEndpoints)) : undefined;
  const store = more.store ?? connected!;
  const bus = connectBus(config, servers.natsUrls, log, metrics);
  servers.addClient(connected, storeEndpoints);
  servers.addClient(bus, natsUrls);
  const onServers = (slice: EndpointSlice): void => servers.update(slice);
  const deps = {
    store,
    ...(connected && { connectOwnMember: () => connect(storeEndpoints.slice(0, 1)) }),
    log,
    metrics,
    ...more,
    onServers,
    knownServers: () => servers.servers,
    ...(bus === undefined ? {} : { bus }),
  };
  const apiserver = await createApiserver(config, deps);
  return {
    holderOf: (election) => apiserver.holderOf(election),
    cached: (resource, prefix) => apiserver.cached(resource, prefix),
    clusterStatus: () => apiserver.clusterStatus(),
    onMachines: (listener) => apiserver.onMachines(listener),
    start: async () => void (await apiserver.start()),
    async stop() {
      await apiserver.stop();
      await bus?.close();
      await store.close();
      storeTls.close();
    },
  };
}

function connectBus(
  config: ApiserverConfig,
  servers: readonly string[],
  log: Logger,
  registry: Registry,
): (Bus & ServerSwitch) | undefined {
  if (config.natsUrls.length === 0) return undefined;
  const text = (file: string): string => readFileSync(join(config.pkiDir, file), "utf8");
  return createNatsBus({
    servers,
    tls: () => ({ ca: text("ca.crt"), cert: text("nats.crt"), key: text("nats.key") }),
    credentials: () => JSON.parse(text("nats-creds/relay.json")) as NatsCredentials,
    name: `relay:${config.name}`,
    log,
    registry,
  });
}
