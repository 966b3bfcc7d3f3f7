/** Test fixture: an apiserver with HTTP and gRPC servers, its own certificates and an in-memory store. */
import { mkdtempSync, globSync, readFileSync, rmSync } from "node:fs";
import { Agent, type RequestOptions, request as httpsRequest } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { systemClock } from "@trireme/base";
import type { Bus } from "@trireme/bus";
import {
  type Ca,
  SEALING_FILE,
  createCa,
  createSealingRing,
  createSigningKey,
  issue,
  readKeyPair,
  sharedFolderOf,
  writeKeyPair,
  writePrivateFile,
} from "@trireme/pki";
import { createMemoryStore } from "@trireme/store-client";
import { silentLogger } from "@trireme/telemetry";
import { type Apiserver, type ApiserverDeps, type ListeningPorts, createApiserver } from "../src/app.ts";

/**
 * Returns a per-process loopback address for a fake agent. Agents use a fixed port, so test files that run in parallel
 * need distinct addresses.
 */
export function agentAddress(index: number): string {
  return `127.${24 + index}.${(process.pid >> 8) & 0xff}.${process.pid & 0xff || 1}`;
}

export const AGENT_ADDRESS = agentAddress(0);

export interface ServerFixture {
  /** Directory with `ca.crt` and the admin, node, component and `foreign` (untrusted CA) certificates. */
  readonly dir: string;
  readonly ports: ListeningPorts;
  readonly pipeline: Apiserver["pipeline"];
  /** Issues an additional certificate. With `foreign`, it is signed by an untrusted CA. */
  identity(file: string, name: { cn: string; san: string; foreign?: boolean }): Promise<void>;
  /** Returns the content of all files of the audit log. */
  auditFiles(): string;
  stop(): Promise<void>;
}

/** Starts a server on ephemeral loopback ports. */
export async function startServer(
  bus?: Bus,
  store = createMemoryStore(),
  clock = systemClock,
  more: Partial<ApiserverDeps> = {},
): Promise<ServerFixture> {
  const dir = mkdtempSync(join(tmpdir(), "apiserver-"));
  const ca = await createCa("test CA");
  writePrivateFile(join(dir, "ca.crt"), ca.cert);
  writeKeyPair(sharedFolderOf(dir), "ca", ca);
  writePrivateFile(join(sharedFolderOf(dir), SEALING_FILE), createSealingRing());
  writePrivateFile(join(sharedFolderOf(dir), "sa.key"), await createSigningKey());
  await identity(dir, ca, "apiserver", "kube-apiserver");
  await identity(dir, ca, "apiserver-client", "system:apiserver:s1", "system:apiservers");
  await identity(dir, ca, "admin", "admin", "system:masters");
  await identity(dir, ca, "scheduler", "system:kube-scheduler");
  await identity(dir, ca, "controllers", "system:kube-controller-manager");
  await identity(dir, ca, "node", "system:node:node1", "system:nodes");
  const foreignCa = await createCa("another CA");
  await identity(dir, foreignCa, "foreign", "admin", "system:masters");
  const server = await createApiserver(
    {
      name: "s1",
      address: "127.0.0.1",
      pkiDir: dir,
      storeEndpoints: [],
      apiServers: ["127.0.0.1:6443"],
      natsUrls: [],
      serversFile: undefined,
      auditDir: join(dir, "audit"),
      historyDir: join(dir, "history"),
      serviceCidr: "10.96.0.0/16",
      podCidr: "10.244.0.0/16",
      nodePortRange: "30000-32767",
      clusterName: "test",
      restPort: 0,
      grpcPort: 0,
      metricsPort: 0,
    },
    { store, clock, log: silentLogger, uiDir: join(dir, "ui"), ...(bus === undefined ? {} : { bus }), ...more },
  );
  const ports = await server.start();
  return {
    dir,
    ports,
    pipeline: server.pipeline,
    identity: (file, { cn, san, foreign }) =>
      identity(dir, foreign === true ? foreignCa : ca, file, cn, "system:nodes", san),
    auditFiles: () =>
      globSync(`${dir}/audit/*.log`)
        .map((path) => readFileSync(path, "utf8"))
        .join(""),
    async stop() {
      await server.stop();
      rmSync(dir, { recursive: true });
    },
  };
}

async function identity(dir: string, ca: Ca, file: string, cn: string, o?: string, san?: string): Promise<void> {
  const sans = ["127.0.0.1", san ?? (file === "node" ? AGENT_ADDRESS : "localhost")];
  const pair = await issue({ ca, cn, sans, server: true, client: true, ...(o === undefined ? {} : { o }) });
  writeKeyPair(dir, file, pair);
}

export interface Answer {
  readonly status: number;
  readonly headers: Record<string, string | string[] | undefined>;
  readonly bytes: Buffer;
  readonly text: string;
  readonly json: { readonly [key: string]: unknown };
}

export interface SendOptions {
  readonly as?: string;
  readonly method?: string;
  readonly body?: unknown;
  readonly headers?: Record<string, string>;
  readonly port?: number;
  /** By default, each request opens a connection. */
  readonly agent?: Agent;
}

/** Reuses the connections of each identity, since a TLS handshake costs more than most requests. */
export const KEEP_ALIVE = new Agent({ keepAlive: true });

/** Sends a request using a client certificate from `dir`. */
export function sendTo(
  dir: string,
  restPort: number,
  path: string,
  { as = "admin", method = "GET", body, headers = {}, port = restPort, agent }: SendOptions = {},
): Promise<Answer> {
  const identity = as === "" ? {} : readKeyPair(dir, as);
  const payload = body === undefined || Buffer.isBuffer(body) ? body : JSON.stringify(body);
  const type = payload === undefined ? {} : { "content-type": "application/json" };
  const options: RequestOptions = {
    host: "127.0.0.1",
    port,
    path,
    method,
    agent: agent ?? false,
    ca: readFileSync(join(dir, "ca.crt")),
    ...identity,
    headers: { ...type, ...headers },
  };
  return new Promise((resolve, reject) => {
    const request = httpsRequest(options, (response) => {
      const chunks: Buffer[] = [];
      response.on("data", (chunk: Buffer) => chunks.push(chunk));
      response.on("end", () => {
        const bytes = Buffer.concat(chunks);
        const text = bytes.toString();
        resolve({
          status: response.statusCode ?? 0,
          headers: response.headers,
          bytes,
          text,
          // Parse lazily: a watch response contains several objects and is not a single JSON document.
          get json() {
            return text.startsWith("{") ? JSON.parse(text) : {};
          },
        });
      });
    });
    request.on("error", reject);
    request.end(payload);
  });
}
