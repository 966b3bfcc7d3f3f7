import { type Clock, systemClock } from "@trireme/base";
import type { BackupOwner } from "@trireme/contracts";
import { Holder } from "@trireme/machine";
import { checkAgent, createCa, issue } from "@trireme/pki";
import { MetricsServer, silentLogger } from "@trireme/telemetry";
import { HeldRepositories } from "../src/storage/repositories/held-repositories.ts";

/** Serves `root` as a node's agent does. `state` sets the caller and the free disk. Needs rclone. */
export async function startHolder(node: string, root: string, clock: Clock = systemClock) {
  const host = "127.0.0.1";
  const ca = await createCa("test");
  const tls = { ca: ca.cert, ...(await issue({ ca, cn: `system:node:${node}`, sans: [host], server: true })) };
  const state = { caller: [] as "server" | BackupOwner[], room: Infinity };
  const log = silentLogger;
  const held = new HeldRepositories({
    root,
    callerOf: () => state.caller,
    hasRoom: async (bytes) => bytes <= state.room,
    clock,
    log,
  });
  const server = new MetricsServer({
    tls,
    handlers: [held],
    pages: new Map(),
    problems: () => [],
    authorize: async () => {},
    log,
  });
  await server.listen(0, host);
  const target = { host, port: server.port, ca: ca.cert };
  const holder = new Holder(node, { ...target, checkServerIdentity: (...peer) => checkAgent(node, ...peer) });
  return { holder, root, state, target, stop: () => server.close().finally(() => held.stop()) };
}
