// Runs store members in this process, with real sockets, TLS and files. For tests.
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import path from "node:path";
import { type ServiceError, credentials } from "@grpc/grpc-js";
import type { Clock } from "@trireme/base";
import { type Ca, GRPC_TO_ADDRESS, type KeyPair, createCa, issue } from "@trireme/pki";
import { ClusterClient, KVClient, LeaseClient, MaintenanceClient, WatchClient } from "@trireme/proto/etcdserverpb/rpc";
import { createRegistry, silentLogger } from "@trireme/telemetry";
import { StoreApp } from "../src/app.ts";
import type { StoreConfig } from "../src/config.ts";
import type { TlsFiles } from "../src/tls.ts";

/** Converts a unary call to a promise: `call<PutResponse>((done) => kv.put(request, done))`. */
export function call<A>(run: (done: (error: ServiceError | null, response: A) => void) => unknown): Promise<A> {
  return new Promise((resolve, reject) => {
    run((error, response) => (error === null ? resolve(response) : reject(error)));
  });
}

/** etcd API clients connected to one member. */
export interface Clients {
  readonly kv: KVClient;
  readonly lease: LeaseClient;
  readonly cluster: ClusterClient;
  readonly maintenance: MaintenanceClient;
  readonly watch: WatchClient;
}

/** Runs test members that share a CA and a parent directory. */
export class StoreHarness {
  readonly dir: string;
  readonly ca: Ca;
  readonly apps = new Map<string, StoreApp>();
  /** Names of the members whose `onRemoved` callback has fired. */
  readonly removed: string[] = [];
  /** Names of the members whose `onDamaged` callback has fired. */
  readonly damaged: string[] = [];
  /** For each removed member, the cluster size that each other member saw at the time of removal. */
  readonly memberCountsAtRemoval = new Map<string, readonly number[]>();
  readonly clock: Clock;
  private readonly operator: KeyPair;
  private readonly opened: { close(): void }[] = [];

  private constructor(parent: string, clock: Clock, ca: Ca, operator: KeyPair) {
    this.dir = mkdtempSync(path.join(parent, "store-"));
    this.clock = clock;
    this.ca = ca;
    this.operator = operator;
  }

  /** Creates a harness with a new directory in `parent`. */
  static async create(parent: string, clock: Clock): Promise<StoreHarness> {
    const ca = await createCa("store test CA");
    return new StoreHarness(
      parent,
      clock,
      ca,
      await issue({ ca, cn: "operator", o: "trireme:operators", client: true }),
    );
  }

  files(pair: KeyPair): TlsFiles {
    return { ca: Buffer.from(this.ca.cert), cert: Buffer.from(pair.cert), key: Buffer.from(pair.key) };
  }

  /** Returns a configuration with free ports and small limits. */
  async config(name: string, address: string, more: Partial<StoreConfig> = {}): Promise<StoreConfig> {
    const [clientPort, peerPort, metricsPort] = await freePorts(address);
    return {
      name,
      dataDir: path.join(this.dir, name),
      address,
      initialCluster: new Map([[name, `${address}:${peerPort}`]]),
      initialClusterState: "new",
      clusterToken: "test",
      hostDir: undefined,
      pkiDir: "unused",
      heartbeatMs: 50,
      electionMs: 500,
      clientPort,
      peerPort,
      metricsPort,
      walSegmentBytes: 256 * 1024,
      snapshotBytes: 64 * 1024,
      trailingEntries: 5000,
      quotaBytes: 16 * 1024 * 1024,
      reserveBytes: 0,
      corruptionCheckMs: 0,
      autoCompactMs: 0,
      autoCompactBytes: 0,
      ...more,
    };
  }

  async start(config: StoreConfig): Promise<StoreApp> {
    const { name, address } = config;
    const pair = await issue({ ca: this.ca, cn: name, sans: [address, "localhost", name], server: true, client: true });
    const app = new StoreApp({
      config,
      tls: { client: this.files(pair), peer: this.files(pair) },
      clock: this.clock,
      log: silentLogger,
      registry: createRegistry({ processMetrics: false }),
      onFatal: (error) => {
        throw error;
      },
      onDamaged: () => this.damaged.push(name),
      onRemoved: () => {
        this.removed.push(name);
        const others = [...this.apps].filter(([other]) => other !== name);
        this.memberCountsAtRemoval.set(
          name,
          others.map(([, { replica }]) => replica.store.members.size),
        );
      },
    });
    await app.start();
    this.apps.set(name, app);
    return app;
  }

  async stop(name: string): Promise<void> {
    await this.apps.get(name)?.stop();
    this.apps.delete(name);
  }

  clients(config: StoreConfig, pair: KeyPair = this.operator): Clients {
    const { ca, cert, key } = this.files(pair);
    const open = <C extends { close(): void }>(
      Client: new (address: string, tls: ReturnType<typeof tlsOf>, options: object) => C,
    ): C => {
      const client = new Client(`${config.address}:${config.clientPort}`, tlsOf(), GRPC_TO_ADDRESS);
      this.opened.push(client);
      return client;
    };
    const tlsOf = () => credentials.createSsl(ca, key, cert);
    return {
      kv: open(KVClient),
      lease: open(LeaseClient),
      cluster: open(ClusterClient),
      maintenance: open(MaintenanceClient),
      watch: open(WatchClient),
    };
  }

  async close(): Promise<void> {
    for (const client of this.opened) client.close();
    await Promise.all([...this.apps.keys()].map((name) => this.stop(name)));
    rmSync(this.dir, { recursive: true });
  }
}

async function freePorts(address: string): Promise<[number, number, number]> {
  const probes = await Promise.all(
    [0, 1, 2].map(
      () =>
        new Promise<{ port: number; close: () => void }>((resolve) => {
          const probe = createServer();
          probe.listen(0, address, () => {
            resolve({ port: (probe.address() as { port: number }).port, close: () => probe.close() });
          });
        }),
    ),
  );
  for (const { close } of probes) close();
  return probes.map(({ port }) => port) as [number, number, number];
}
