import { REPLACEMENTS_FILE, type StoreDamage } from "@trireme/base";
import { knownServers, readHostFile, removedReason, storeDamage } from "@trireme/machine";
import { dirOption } from "./move.ts";

/** The state of a damaged store, for people. */
export interface DamageReport {
  readonly message: string;
  /** Absent while the member replaces itself. */
  readonly fix?: {
    readonly remedy: string;
    /** The command that loses least, if one command can help. */
    readonly command?: string;
  };
}

/** Another server of the cluster. A machine cannot see the state of the others. */
export interface OtherServer {
  readonly name: string;
  readonly state: "running" | "stopped" | "damaged" | "unknown";
}

/** The server with the damaged store. `options` select it, and its local cluster if any, in `tri cluster restore`. */
export interface DamagedServer {
  readonly dir: string;
  readonly options: string;
  readonly isLocal: boolean;
  readonly others: readonly OtherServer[];
}

/** Describes a damaged store, and returns the fix that loses least. Pure. */
export function describeDamage({ cause, state, refusal }: StoreDamage, server: DamagedServer): DamageReport {
  const { dir, options, isLocal, others } = server;
  const waits = (why: string, remedy: string, command?: string): DamageReport => ({
    message: `${cause}; it cannot be replaced, because ${why}`,
    fix: { remedy, ...(command && { command }) },
  });
  if (state === "CatchingUp") return { message: `${cause}; it was replaced, and the new member is catching up` };
  const intact = others.filter((other) => other.state !== "damaged");
  const names = intact.map(({ name }) => name).join(", ");
  if (intact.length === 0) {
    const remedy =
      "if its disk is not mounted, mount it and restart the server; otherwise stop the server and restore a backup, " +
      "which loses the changes since then";
    return waits(
      "no other server has a store",
      remedy,
      `tri cluster restore BACKUP --recovery-key-file KEY --force ${options}`,
    );
  }
  const recover = isLocal ? `tri server recover ${options}` : "tri server recover";
  const stopped = intact.filter((other) => other.state === "stopped").map(({ name }) => name);
  const start = `tri local start ${stopped.join(" ")} ${options}`;
  if (intact.length * 2 <= others.length + 1) {
    const why = `the servers with a store (${names}) are no majority`;
    if (stopped.length > 0) return waits(why, "start them, so that a recovery finds the newest data", start);
    const loss = others.length === 1 ? "nothing" : "the writes that only the damaged stores had";
    return waits(
      why,
      `continue from the data of ${names}, which loses ${loss}${isLocal ? "" : "; run there"}`,
      recover,
    );
  }
  if (state === "LimitReached") {
    const remedy = "check the disk and the memory of this machine, and then permit further replacements";
    return waits("that was done too often within a day", remedy, `rm ${dir}/${REPLACEMENTS_FILE}`);
  }
  if (state === "Refused") {
    const remedy =
      "wait while another server joins or is replaced; finish an upgrade, or remove a server whose join has failed";
    return waits(`the leader refuses: ${refusal}`, remedy);
  }
  if (state === "Replacing") return { message: `${cause}; the member is replacing itself` };
  const why = `none of ${names} responds as the leader`;
  if (stopped.length > 0) return waits(why, "start them, which loses nothing", start);
  const remedy =
    "start or reconnect them, which loses nothing; only if a majority of the stores is lost for good, run " +
    `\`${recover}\` on the server with the newest data, which loses the writes that only the others had`;
  return waits(why, remedy);
}

/** Returns the state of the store of the machine with this data directory, if it is damaged. */
export function machineDamage(dir: string): DamageReport | undefined {
  const file = readHostFile(dir);
  const damage = storeDamage(dir);
  if (file === undefined || damage === undefined || removedReason({ dir }) !== undefined) return undefined;
  const others = knownServers(dir, file).filter(({ name }) => name !== file.name);
  return describeDamage(damage, {
    dir,
    options: `--name ${file.name} --address ${file.address}${dirOption(dir)}`,
    isLocal: false,
    others: others.map(({ name }) => ({ name, state: "unknown" })),
  });
}

/** Returns the remedy and the command as one text. */
export function fixText({ remedy, command }: NonNullable<DamageReport["fix"]>): string {
  return command === undefined ? remedy : `${remedy}: ${command}`;
}

/** Returns the state and the fix as one text. */
export function damageText({ message, fix }: DamageReport): string {
  return fix === undefined ? message : `${message}. Fix: ${fixText(fix)}`;
}
