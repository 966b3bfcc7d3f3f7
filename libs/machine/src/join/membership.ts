import { TriremeError, errorFrom, sleep } from "@trireme/base";
import type { ServerAddress } from "@trireme/pki";
import { hasLog, knownServers } from "../files.ts";
import type { HostFile } from "../host-file.ts";
import { type Machine, PORTS } from "../machine.ts";
import { type JoiningMember, decideMember } from "./decide-member.ts";
import type { Members } from "./members.ts";

/** Long enough to wait for other joining servers (one at a time) and to receive a 1 GiB snapshot. */
const TIMEOUT_MS = 300_000;
const RETRY_MS = 250;

/** Starts the server's own store. */
export interface StoreStarter {
  isRunning(): boolean;
  start(): Promise<void>;
}

/**
 * Opens a store membership client using the apiserver certificate in `pkiDir`. Imports gRPC lazily, because loading it
 * adds significantly to CLI startup time.
 */
export async function openMembers(servers: readonly ServerAddress[], pkiDir: string): Promise<Members> {
  const { Members } = await import("./members.ts");
  return new Members(
    servers.map(({ address }) => `${address}:${PORTS.storeClient}`),
    pkiDir,
  );
}

/**
 * Makes a server's store a voting member: removes the member that it replaces, adds it as a learner, starts it, and
 * promotes it once it has caught up. Waits while another server joins. Each step depends only on the member list,
 * so this can be interrupted and called again at any point.
 */
export async function becomeMember(
  host: Machine,
  file: HostFile,
  starter: StoreStarter,
  note: (text: string) => void,
): Promise<void> {
  const others = knownServers(host.dir, file).filter((server) => server.name !== host.name);
  const members = await openMembers(others, `${host.dir}/pki`);
  const self = (): JoiningMember => ({
    name: host.name,
    peerUrl: `https://${host.address}:${PORTS.storePeer}`,
    hasLog: hasLog(host.dir),
    replace: file.replace,
  });
  const deadline = performance.now() + TIMEOUT_MS;
  let failure = "";
  try {
    for (;;) {
      try {
        const next = decideMember(await members.list(), self(), starter.isRunning());
        switch (next.step) {
          case "done":
            return;
          case "remove":
            note(`${host.name}: removing member ${next.id.toString(16)}: ${next.why}`);
            await members.remove(next.id);
            continue;
          case "add":
            await members.addLearner(self().peerUrl);
            continue;
          case "promote":
            await members.promote(next.id);
            continue;
          case "start":
            await starter.start();
        }
      } catch (thrown) {
        const error = errorFrom(thrown);
        if (error.code !== "ServiceUnavailable") throw error;
        // Another server is joining, members have not been connected long enough, or this one has not caught up.
        if (error.message !== failure) note(`${host.name}: waiting: ${error.message}`);
        failure = error.message;
      }
      if (performance.now() > deadline) {
        throw new TriremeError("Timeout", `${host.name} did not become a member in time: ${failure}`, {
          fix: `see ${host.dir}/log/store.log`,
        });
      }
      await sleep(RETRY_MS);
    }
  } finally {
    members.close();
  }
}
