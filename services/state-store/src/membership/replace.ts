import path from "node:path";
import { type Clock, type StoreDamage, TriremeError, assert, backoffDelay, errorFrom, sleep } from "@trireme/base";
import type { MemberInfo } from "@trireme/mvcc";
import type { Logger } from "@trireme/telemetry";
import { toMemberInfo } from "../apply/convert.ts";
import type { StoreConfig } from "../config.ts";
import { hex, peerAddressOf } from "../peers/cluster.ts";
import { REMOVED_TEXT } from "../peers/link.ts";
import type { TlsFiles } from "../tls.ts";
import type { LogIdentity } from "../wal/records.ts";
import { readReplacements, readText, setAside, writeDamage, writeReplacements } from "./damage.ts";
import { listRunningClusters, requestWithoutId } from "./join.ts";

/** A disk that is damaged more often needs a person, and each replacement costs the leader a snapshot transfer. */
const MAX_REPLACEMENTS = 3;
const WINDOW_MS = 24 * 3600_000;

const BACKOFF = { baseMs: 250, maxMs: 3000 };

/** The timeout of a request. It doubles each time that it expires, so that a slow leader can finish. */
const MIN_TIMEOUT_MS = 5000;
const MAX_TIMEOUT_MS = 60_000;

/** The identity of a member without a log, and the peers through which it catches up. */
export interface NewMember {
  readonly identity: LogIdentity;
  readonly members: readonly MemberInfo[];
}

interface Replacing {
  readonly config: StoreConfig;
  readonly hostDir: string;
  readonly tls: TlsFiles;
  readonly log: Logger;
  readonly clock: Clock;
}

type Obstacle = Pick<StoreDamage, "state" | "refusal">;

/**
 * Has the leader replace the member of this server with a new learner, and then sets the files aside. Until the leader
 * has done so it waits, without a time limit, and records why. Throws Gone if the server has no member. A call after a
 * crash at any step replaces the member again.
 */
export async function replaceSelf(options: Replacing, found: Omit<StoreDamage, "state">): Promise<NewMember> {
  const { config, hostDir, log, clock } = options;
  const { dataDir } = config;
  const { cause } = found;
  log.error("store is damaged, replacing this member", { cause });
  // Fails on a full disk, on which a new member could not start either.
  await writeDamage(dataDir, { ...found, state: "Replacing" });
  let last: Obstacle | undefined;
  let timeoutMs = MIN_TIMEOUT_MS;
  for (let attempt = 0; ; await sleep(backoffDelay(BACKOFF, attempt++))) {
    // A time far in the future comes from a wrong clock.
    const recent = (await readReplacements(hostDir)).filter((at) => Math.abs(clock.now() - at) < WINDOW_MS);
    const started = clock.monotonic();
    // At the limit, a dry run still detects the removal of this server.
    const result = await requestReplacement(options, recent.length >= MAX_REPLACEMENTS, timeoutMs);
    if ("identity" in result) {
      await writeReplacements(hostDir, [...recent, clock.now()]);
      // A part of the files could look like a valid store.
      await writeDamage(dataDir, { cause, isFinal: true, state: "Replacing" });
      await setAside(dataDir);
      await writeDamage(dataDir, { cause, state: "CatchingUp" });
      log.info("member replaced, catching up as a learner", { id: hex(result.identity.memberId) });
      return result;
    }
    if (clock.monotonic() - started >= timeoutMs) timeoutMs = Math.min(2 * timeoutMs, MAX_TIMEOUT_MS);
    if (result.state === last?.state && result.refusal === last.refusal) continue;
    last = result;
    log.warn("cannot replace this member yet", { ...result });
    await writeDamage(dataDir, { ...found, ...result });
  }
}

/** Sends the request to each responding member in turn, since only the leader accepts it. */
async function requestReplacement(
  options: Replacing,
  dryRun: boolean,
  timeoutMs: number,
): Promise<NewMember | Obstacle> {
  const { config, tls, log } = options;
  const own = `${config.address}:${config.peerPort}`;
  const list = (addresses: string[]) =>
    listRunningClusters(
      [...new Set(addresses)].filter((one) => one !== own),
      tls,
      log,
    );
  const known = await knownPeers(options);
  const first = await list(known);
  // The leader may be newer than the known peers.
  const more = await list(
    first.flatMap(({ members }) => members.map(peerAddressOf)).filter((one) => !known.includes(one)),
  );
  const question = { $case: "replaceMember", value: { name: config.name, peerUrl: `https://${own}`, dryRun } } as const;
  let obstacle: Obstacle = { state: "NoLeader" };
  for (const { address, clusterId } of [...first, ...more]) {
    try {
      const response = await requestWithoutId(address, tls, question, timeoutMs);
      if (dryRun) return { state: "LimitReached" };
      assert(response.$case === "memberAdd" && response.value.member !== undefined, "the response has no member");
      const { member, members } = response.value;
      return { identity: { clusterId, memberId: member.ID }, members: members.map(toMemberInfo) };
    } catch (thrown) {
      const { code, message } = errorFrom(thrown);
      if (code === "NotFound") throw new TriremeError("Gone", REMOVED_TEXT);
      if (code !== "NotLeader" && code !== "Timeout") obstacle = { state: "Refused", refusal: message };
    }
  }
  return obstacle;
}

/** Returns the peer addresses of the servers that the control plane saw last, and of those from the first start. */
async function knownPeers({ config, hostDir }: Replacing): Promise<string[]> {
  const servers = JSON.parse((await readText(path.join(hostDir, "servers.json"))) ?? "[]") as { address: string }[];
  return [...servers.map(({ address }) => `${address}:${config.peerPort}`), ...config.initialCluster.values()];
}
