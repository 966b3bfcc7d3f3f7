/** The encryption of the pod network in `create` and `add`. */
import type { ClusterSettings } from "@trireme/contracts";
import { encryptionWarnings, hasPublicAddress } from "../../shared/addresses/encryption.ts";
import type { Problem } from "../../shared/errors/problem.ts";
import { OWN_CLUSTER } from "./actions.ts";
import { readMembers, readSettings } from "./inventory.ts";
import type { Machine, Member } from "./machines.ts";
import { type Session, forEach } from "./session.ts";

const SETTING = "network.encryption";
/** Prints why the kernel cannot create a WireGuard device, or nothing. The device ends with its namespace. */
export const WIREGUARD_PROBE = "unshare --net ip link add type wireguard 2>&1 || true";

export interface EncryptionOptions {
  readonly encryption?: ClusterSettings[typeof SETTING] | undefined;
}

interface EncryptionFacts extends EncryptionOptions {
  /** The cluster's setting, unless it was never set. */
  readonly stored: string | undefined;
  /** The machines that the command has inspected. */
  readonly machines: readonly Member[];
  readonly members: readonly Member[];
}

/**
 * Returns the value that the setting must have. The encryption of members that were not inspected never changes: one
 * that lacks WireGuard would lose its pod network. Pure.
 */
export function decideEncryption({ encryption, machines, members, stored }: EncryptionFacts): string | undefined {
  const isPublic = hasPublicAddress(machines.map(({ address }) => address));
  const wanted = encryption ?? stored ?? (isPublic ? "wireguard" : undefined);
  const areAllInspected = members.every(({ name }) => machines.some((machine) => machine.name === name));
  const changesOthers = !areAllInspected && (wanted === "wireguard") !== (stored === "wireguard");
  return changesOthers ? stored : wanted;
}

/** Checks that the machines can have the encryption that they will get. `members` is undefined without an API. */
export async function checkEncryption(
  { connect }: Session,
  server: Machine,
  targets: readonly Machine[],
  members: readonly Member[] | undefined,
  { encryption }: EncryptionOptions,
): Promise<Problem[]> {
  const machines = [...new Set([server, ...targets])];
  const stored = members && (await readSettings(connect(server.destination)))[SETTING];
  const decided = decideEncryption({ encryption, stored, machines, members: members ?? [] });
  if (encryption !== undefined && encryption !== decided) {
    const message = `--encryption ${encryption} would also change machines that this command does not check`;
    return [{ id: "usage", message, fix: `run \`tri cluster set ${SETTING}=${encryption}\` first` }];
  }
  if (decided !== "wireguard") return [];
  const { results, problems } = await forEach(machines, async ({ destination }): Promise<Problem[]> => {
    const reason = (await connect(destination).run(WIREGUARD_PROBE)).trim();
    if (reason === "") return [];
    const message = `its kernel lacks WireGuard, which encrypts the traffic between pods (${reason})`;
    const fix =
      "run `modprobe wireguard` on it, or boot a kernel that has the module; " +
      "if you trust the network between all machines, --encryption none turns it off for all of them";
    return [{ id: "machine-unsuitable", place: destination, message, fix }];
  });
  return [...problems, ...results.flat()];
}

/** Stores the setting and reports it. Call before machines join, so that their pods never send clear text. */
export async function applyEncryption(
  { connect, progress }: Session,
  server: Machine,
  targets: readonly Machine[],
  { encryption }: EncryptionOptions,
): Promise<void> {
  const remote = connect(server.destination);
  const stored = (await readSettings(remote))[SETTING];
  const members = await readMembers(remote);
  const decided = decideEncryption({ encryption, stored, machines: [server, ...targets], members });
  if (decided !== stored) await remote.run(`tri cluster set ${SETTING}=${decided} ${OWN_CLUSTER}`);
  if (decided === "wireguard") progress.note("WireGuard encrypts the traffic between pods of different machines");
  const addresses = [...members, ...targets].map(({ address }) => address);
  for (const warning of encryptionWarnings(decided, addresses)) progress.note(warning);
}
