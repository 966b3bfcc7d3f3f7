import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { get } from "node:https";
import { connect, createServer } from "node:net";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { createCa, issue } from "@trireme/pki";

const START_TIMEOUT_MS = 20_000;

/** A Pebble ACME server, running as a child process of the test. */
export interface Pebble {
  /** ACME directory URL. */
  readonly directory: string;
  /** CA certificate (PEM) for verifying the ACME server. */
  readonly ca: string;
  /** Returns the root CA certificate (PEM) that issued certificates chain to. */
  root(): Promise<string>;
  stop(): Promise<void>;
}

export interface PebbleOptions {
  /** IP address that every host name resolves to for HTTP-01 challenges (port 80). If unset, all challenges succeed. */
  readonly target?: string;
  /** Lifetime of issued certificates. */
  readonly validitySeconds?: number;
}

/** Starts Debian's pebble on `address`. */
export async function startPebble(address: string, options: PebbleOptions = {}): Promise<Pebble> {
  const { target, validitySeconds = 3600 } = options;
  const dir = await mkdtemp(join(tmpdir(), "trireme-pebble-"));
  const [port, management, dns] = await Promise.all([freePort(), freePort(), freePort()]);
  const ca = await createCa("pebble CA");
  const { cert, key } = await issue({ ca, cn: "pebble", sans: [address], server: true });
  const files = { certificate: join(dir, "cert.pem"), privateKey: join(dir, "key.pem") };
  const config = {
    listenAddress: `${address}:${port}`,
    managementListenAddress: `127.0.0.1:${management}`,
    httpPort: 80,
    tlsPort: 443,
    certificateValidityPeriod: validitySeconds,
    ...files,
  };
  await Promise.all([
    writeFile(files.certificate, cert),
    writeFile(files.privateKey, key),
    writeFile(join(dir, "config.json"), JSON.stringify({ pebble: config })),
  ]);
  const children: ChildProcess[] = [];
  const resolver = ["-dnsserver", `127.0.0.1:${dns}`];
  if (target !== undefined) {
    const off = ["-http01", "", "-https01", "", "-tlsalpn01", "", "-management", `127.0.0.1:${await freePort()}`];
    const hosts = ["-dns01", `127.0.0.1:${dns}`, "-defaultIPv4", target, "-defaultIPv6", ""];
    children.push(spawn("pebble-challtestsrv", [...off, ...hosts], { stdio: "ignore" }));
  }
  const env = {
    ...process.env,
    PEBBLE_VA_NOSLEEP: "1",
    ...(target === undefined ? { PEBBLE_VA_ALWAYS_VALID: "1" } : {}),
  };
  const args = ["-config", join(dir, "config.json"), ...(target === undefined ? [] : resolver)];
  children.push(spawn("pebble", args, { stdio: "ignore", env }));
  await untilListening(address, port);
  return {
    directory: `https://${address}:${port}/dir`,
    ca: ca.cert,
    root: () => download(`https://127.0.0.1:${management}/roots/0`),
    async stop() {
      const running = children.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null);
      await Promise.all(running.map((child) => (child.kill("SIGKILL"), once(child, "exit"))));
      await rm(dir, { recursive: true, force: true });
    },
  };
}

/** Skips TLS verification, because Pebble's certificate does not cover its management address. */
function download(url: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const sent = get(url, { rejectUnauthorized: false, agent: false }, (response) => {
      text(response).then(resolve, reject);
    });
    sent.on("error", reject);
  });
}

/** Returns a TCP port that is free on 127.0.0.1. */
export async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  server.close();
  return port;
}

async function untilListening(host: string, port: number): Promise<void> {
  const deadline = performance.now() + START_TIMEOUT_MS;
  for (;;) {
    const socket = connect({ host, port });
    const isOpen = await once(socket, "connect").then(
      () => true,
      () => false,
    );
    socket.destroy();
    if (isOpen) return;
    if (performance.now() > deadline) throw new Error(`pebble did not listen on ${host}:${port} in time`);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}
