import { readHostFile, removedReason, storeChannel } from "@trireme/machine";
import type { ServerAddress } from "@trireme/pki";
import type { DamageReport } from "../addresses/store-damage.ts";
import { type MemberStatus, memberStatus } from "./member-status.ts";
import { type CheckResult, fail, warn } from "./result.ts";

/** Long enough for a TLS handshake with a busy machine, which must not be reported as lost. */
const RESPONSE_TIMEOUT_MS = 10_000;

/** A member of the store. `status` is undefined if it does not respond. */
export interface MemberFact extends ServerAddress {
  readonly status: Pick<MemberStatus, "hasLeader" | "revision"> | undefined;
}

/** Whether a data directory belongs to a server that has joined and was not removed. */
export function isMember(dir: string): boolean {
  const file = readHostFile(dir);
  return file?.role === "server" && file.phase === "joined" && removedReason({ dir }) === undefined;
}

/** Requests the status of each member, which needs no quorum. `identity` names a client certificate in `pkiDir`. */
export function probeMembers(
  servers: readonly ServerAddress[],
  pkiDir: string,
  identity?: string,
): Promise<MemberFact[]> {
  const channel = storeChannel(pkiDir, identity);
  const probe = async ({ name, address }: ServerAddress): Promise<MemberFact> => ({
    name,
    address,
    status: await memberStatus(address, channel, RESPONSE_TIMEOUT_MS),
  });
  return Promise.all(servers.map(probe));
}

/** Reports a lost majority, and nothing otherwise. `recover` is the command that continues without it. Pure. */
export function checkQuorum(members: readonly MemberFact[], recover: string): CheckResult[] {
  const lost = members.filter(({ status }) => status === undefined).map(({ name }) => name);
  const responding = members.length - lost.length;
  // If not even the local member responds, the cause is on this machine, and other checks report it.
  if (responding === 0 || responding > members.length / 2 || members.some(({ status }) => status?.hasLeader)) return [];
  const message = `the majority is lost: ${responding} of ${members.length} servers respond, so the API is down`;
  const remedy = `start ${lost.join(", ")}, which loses nothing; only if that is impossible, continue from one server's data`;
  return [fail("quorum", message, remedy, recover)];
}

/** Reports a damaged store: a warning while it replaces itself, and a failure while it waits. Pure. */
export function checkDamage(damage: DamageReport | undefined, check = "store"): CheckResult[] {
  if (damage === undefined) return [];
  const { message, fix } = damage;
  return [fix ? fail(check, message, fix.remedy, fix.command) : warn(check, message, "no action is needed")];
}
