import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { connect as connectTcp } from "node:net";
import { tmpdir } from "node:os";
import { connect } from "node:tls";
import { type NatsCredentials, createNatsBus } from "@trireme/bus";
import { readKeyPair, sharedFolderOf, writePrivateFile } from "@trireme/pki";
import { expect, it, onTestFinished } from "vitest";
import { createCluster } from "../join/create-cluster.ts";
import { PORTS } from "../machine.ts";
import { findProgram } from "../required-programs.ts";
import { routeKeyOf, withNewBusAccount, writeBusFiles } from "./bus-identities.ts";

const WAIT = { timeout: 20_000 };

/** Runs the nats-server of `server1`, in a cluster with `server2`. */
async function start() {
  const dir = mkdtempSync(`${tmpdir()}/bus-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const hostOf = (n: number) =>
    ({ name: `server${n}`, role: "server", address: `127.1.10.${n}`, dir: `${dir}/${n}`, cgroup: "" }) as const;
  const own = hostOf(1);
  const other = hostOf(2);
  await createCluster(own, "test", async () => {}, [other]);
  const write = (...hosts: (typeof own)[]): void =>
    writeBusFiles(
      own,
      "test",
      hosts.map((host) => ({ ...host, routeKey: routeKeyOf(`${host.dir}/pki`) })),
    );
  write(own, other);
  const server = spawn(findProgram("nats-server")!, ["--config", `${own.dir}/pki/nats.conf`], { stdio: "ignore" });
  onTestFinished(() => void server.kill("SIGKILL"));
  const read = (host: typeof own, file: string): string => readFileSync(`${host.dir}/pki/${file}`, "utf8");
  /** Connects with the present credentials of a server, again and again. */
  const clientOf = (host: typeof own) => {
    const credentials = JSON.parse(read(host, "nats-creds/relay.json")) as NatsCredentials;
    const tls = () => ({ ca: read(host, "ca.crt"), ...readKeyPair(`${host.dir}/pki`, "nats") });
    const servers = [`${own.address}:${PORTS.natsClient}`];
    const bus = createNatsBus({ servers, tls, credentials: () => credentials, name: host.name });
    onTestFinished(() => bus.close());
    return bus;
  };
  /** Opens a route of `server2`. Resolves once the server has greeted or closed it. */
  const route = async () => {
    const pair = readKeyPair(`${other.dir}/pki`, "nats-route");
    const socket = connect({ host: own.address, port: PORTS.natsRoutes, ca: read(other, "peer-ca.crt"), ...pair });
    await new Promise((resolve) =>
      socket
        .on("error", () => {})
        .on("data", resolve)
        .on("close", resolve),
    );
    return socket;
  };
  return { own, other, write, reload: () => server.kill("SIGHUP"), clientOf, route };
}

it("accepts the clients and the routes of a server only while it is listed", async () => {
  const { own, other, write, reload, clientOf, route } = await start();
  const clients = [clientOf(own), clientOf(other)];
  const states = () => clients.map((client) => client.status());
  await expect.poll(states, WAIT).toEqual(["connected", "connected"]);
  const open = await route();
  const info = JSON.stringify({ server_id: "TWO", name: "TWO", server_name: "server2", cluster: "test", proto: 1 });
  open.on("data", (data) => data.includes("PING") && open.write("PONG\r\n"));
  await new Promise((resolve) => {
    open.on("data", (data) => data.includes("PONG") && resolve(data));
    open.write(`CONNECT ${info}\r\nINFO ${info}\r\nPING\r\n`);
  });
  write(own);
  reload();
  await expect.poll(states, WAIT).toEqual(["connected", "disconnected"]);
  await expect.poll(() => open.destroyed, WAIT).toBe(true);
  expect((await route()).destroyed).toBe(true);
});

it("replaces the account without a restart", async () => {
  const { own, write, reload, clientOf } = await start();
  const old = clientOf(own);
  await expect.poll(() => old.status(), WAIT).toBe("connected");
  writePrivateFile(`${sharedFolderOf(`${own.dir}/pki`)}/bus.json`, withNewBusAccount(`${own.dir}/pki`));
  write(own);
  reload();
  const clients = [old, clientOf(own)];
  await expect.poll(() => clients.map((client) => client.status()), WAIT).toEqual(["disconnected", "connected"]);
});

it("refuses TLS 1.2 to clients and routes", async () => {
  const { own, clientOf } = await start();
  const client = clientOf(own);
  await expect.poll(() => client.status(), WAIT).toBe("connected");
  const handshake = (identity: string, target: object): Promise<unknown> => {
    const pair = readKeyPair(`${own.dir}/pki`, identity);
    return once(connect({ ...target, ...pair, rejectUnauthorized: false, maxVersion: "TLSv1.2" }), "secureConnect");
  };
  await expect(handshake("nats-route", { host: own.address, port: PORTS.natsRoutes })).rejects.toThrow(
    "handshake failure",
  );
  // The server sends its INFO to a client before the handshake.
  const socket = connectTcp(PORTS.natsClient, own.address);
  await once(socket, "data");
  await expect(handshake("nats", { socket })).rejects.toThrow("handshake failure");
});
