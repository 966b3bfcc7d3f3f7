import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Clock, type Prng, collectWhenIdle, createPrng, systemClock } from "@trireme/base";
import { type Bus, type NatsCredentials, createNatsBus } from "@trireme/bus";
import { type ApiClient, createApiClient } from "@trireme/client";
import { flag } from "@trireme/config";
import { LiveIdentity } from "@trireme/pki";
import { type Logger, type Registry, createRegistry } from "@trireme/telemetry";
import { ServerDirectory } from "./server-directory.ts";
import { type LeasePort, leasesOf } from "./election-lease.ts";

/** A component has 200 seats for writes on a server. The rest stay free for the renewal of its Lease. */
const MAX_WRITES = 128;

export interface ComponentClientsOptions {
  /** Server name, used as the leader election identity. */
  readonly name: string;
  /** Directory with `ca.crt`, `<component>.crt`, `<component>.key` and `nats-creds/<component>.json`. */
  readonly pkiDir: string;
  /** REST addresses of all servers, `host:port`. */
  readonly apiServers: readonly string[];
  /** NATS addresses, the local server first. If empty, informers use API watches only. */
  readonly natsUrls: readonly string[];
  /** File in which this server stores the current server list. */
  readonly serversFile?: string | undefined;
}

/** Common command-line flags for {@link ComponentClientsOptions}. */
export const componentFlags = {
  name: flag.string({ help: "Name of this server, its identity in leader elections." }),
  pkiDir: flag.string({ help: "Directory of certificates, keys and NATS credentials." }),
  apiServers: flag.hostPorts({ help: "REST addresses of all servers." }),
  serversFile: flag.string({
    help: "File with the current server list, which takes precedence over the flags.",
    optional: true,
  }),
  natsUrls: flag.hostPorts({
    help: "NATS addresses, the local server first. Without any, informers use API watches only.",
    default: [],
  }),
};

/** API and NATS clients for a leader-elected component (the scheduler or the controllers). */
export interface ComponentClients {
  readonly identity: string;
  /** Creates an API client whose writes carry the fencing token. The caller closes it. */
  readonly connect: (fence: () => string | undefined) => ApiClient;
  /** Lease client for leader election. Separate and unfenced, so that renewals do not queue behind other requests. */
  readonly leases: LeasePort;
  readonly bus: Bus | undefined;
  readonly clock: Clock;
  /** Randomly seeded, so that two processes do not generate the same names. */
  readonly prng: Prng;
  readonly log: Logger;
  readonly registry: Registry;
  /** Closes the clients, except those created by `connect`. */
  disconnect(): Promise<void>;
}

/** Creates a component's clients, which authenticate with `<component>.crt`. Throws if a key is missing. */
export function openComponentClients(
  component: string,
  { name, pkiDir, apiServers, natsUrls, serversFile }: ComponentClientsOptions,
  log: Logger,
): ComponentClients {
  const read = (file: string): string => readFileSync(join(pkiDir, file), "utf8");
  const tls = new LiveIdentity({ dir: pkiDir, name: component }, (err) => {
    log.error("failed to reload certificate, keeping the previous one", { err });
  });
  const registry = createRegistry();
  const servers = new ServerDirectory({ apiServers, natsUrls, file: serversFile, log });
  const client = {
    servers: servers.apiServers,
    tls,
    userAgent: `trireme-${component}`,
    http2: true,
    log,
    registry,
  } as const;
  const leaseClient = createApiClient(client);
  const credentials = (): NatsCredentials => JSON.parse(read(`nats-creds/${component}.json`)) as NatsCredentials;
  const bus =
    natsUrls.length === 0
      ? undefined
      : createNatsBus({
          servers: servers.natsUrls,
          tls: () => tls,
          credentials,
          name: `${component}-${name}`,
          log,
          registry,
        });
  servers.addClient(leaseClient, apiServers);
  servers.addClient(bus, natsUrls);
  const stopPolling = servers.poll(leaseClient, systemClock);
  return {
    identity: name,
    connect: (fence) => {
      const created = createApiClient({ ...client, fence, batches: true, maxWrites: MAX_WRITES });
      servers.addClient(created, apiServers);
      return created;
    },
    leases: { ...leasesOf(leaseClient), hasOneServer: () => servers.hasOneServer() },
    bus,
    clock: systemClock,
    prng: createPrng(crypto.getRandomValues(new Uint32Array(1))[0]!),
    log,
    registry,
    async disconnect() {
      stopPolling();
      leaseClient.close();
      await bus?.close();
      tls.close();
    },
  };
}

/** Starts a component. On SIGTERM or SIGINT, stops it and exits the process. */
export function runComponent(app: { start(): void; stop(): Promise<void> }, clients: ComponentClients): void {
  const stop = async (): Promise<void> => {
    await app.stop();
    await clients.disconnect();
    process.exit(0);
  };
  // Worker threads receive no signals; the parent emits the event instead.
  for (const signal of ["SIGTERM", "SIGINT"] as const) {
    process.once(signal, () => {
      clients.log.info("stopping", { signal });
      void stop();
    });
  }
  app.start();
  collectWhenIdle(systemClock);
}
