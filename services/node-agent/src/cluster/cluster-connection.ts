import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "@trireme/base";
import { VERSION } from "@trireme/base";
import { type Bus, type NatsCredentials, createNatsBus } from "@trireme/bus";
import { type ApiClient, createApiClient } from "@trireme/client";
import {
  type InformerFactory,
  ServerDirectory,
  type SharedEventRecorder,
  createEventRecorder,
  createInformerFactory,
} from "@trireme/controller";
import { LiveIdentity } from "@trireme/pki";
import type { Logger, Registry } from "@trireme/telemetry";
import type { AgentConfig } from "../config.ts";
import { type AgentInformers, informersOf } from "./informers.ts";
import { CertificateRenewal } from "./renewal.ts";

type ConnectionConfig = Pick<AgentConfig, "name" | "address" | "apiServers" | "natsUrls" | "pkiDir" | "serversFile">;

/** The agent's API client, bus connection and informers, authenticated as the node. */
export class ClusterConnection {
  readonly tls: LiveIdentity;
  readonly servers: ServerDirectory;
  readonly client: ApiClient;
  readonly bus: Bus;
  readonly events: SharedEventRecorder;
  readonly informers: AgentInformers;
  readonly renewal: CertificateRenewal;
  private readonly factory: InformerFactory;

  constructor(config: ConnectionConfig, registry: Registry, clock: Clock, log: Logger) {
    const { name, address, apiServers, natsUrls, pkiDir, serversFile: file } = config;
    this.tls = new LiveIdentity({ dir: pkiDir, name: "node" }, (err) => {
      log.error("failed to reload node certificate, keeping the previous one", { err });
    });
    const { tls } = this;
    this.servers = new ServerDirectory({ apiServers, natsUrls, file, writes: true, log });
    const client = createApiClient({
      servers: this.servers.apiServers,
      tls,
      userAgent: `node-agent/${VERSION}`,
      http2: true,
      batches: true,
      log,
      registry,
    });
    const credentials = join(pkiDir, "nats-creds", "node.json");
    const bus = createNatsBus({
      servers: this.servers.natsUrls,
      tls: () => tls,
      credentials: () => JSON.parse(readFileSync(credentials, "utf8")) as NatsCredentials,
      name: `node-agent ${name}`,
      log,
      registry,
    });
    this.servers.addClient(client, apiServers);
    this.servers.addClient(bus, natsUrls);
    this.client = client;
    this.bus = bus;
    this.factory = createInformerFactory({ client, bus, clock, log, registry });
    this.informers = informersOf(this.factory, name);
    this.events = createEventRecorder({ client, component: "kubelet", host: name, clock, log });
    const anonymousClient = (): ApiClient =>
      createApiClient({
        servers: this.servers.apiServers,
        tls: { ca: tls.ca, cert: undefined, key: undefined },
        userAgent: `node-agent/${VERSION}`,
      });
    this.renewal = new CertificateRenewal({
      name,
      address,
      pkiDir,
      identity: tls,
      client,
      anonymousClient,
      clock,
      log,
    });
  }

  start(): void {
    this.informers.slices.onChange(({ type, object }) => type !== "deleted" && this.servers.update(object));
    this.renewal.start();
    this.factory.start();
  }

  async stop(): Promise<void> {
    this.events.stop();
    this.factory.stop();
    this.renewal.stop();
    await this.bus.close();
    this.client.close();
    this.tls.close();
  }
}
