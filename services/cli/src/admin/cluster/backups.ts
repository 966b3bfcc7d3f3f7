/** The backups that `cluster create` offers. */
import { OWN_CLUSTER, change } from "./actions.ts";
import type { Target } from "./machines.ts";
import type { Session } from "./session.ts";

/** A release contains restic and rclone. */
const INSTALL = `command -v rsync && exit
apt-get update
DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends rsync`;

/** Enables the backups between machines, of which the first is a server. Returns the output of the command. */
export async function enableBackups({ connect, progress }: Session, targets: readonly Target[]): Promise<string> {
  const remotes = targets.map(({ destination }) => connect(destination));
  await progress.step("install backup programs", () => Promise.all(remotes.map((remote) => change(remote, INSTALL))));
  return (await progress.step("enable backups", () => remotes[0]!.run(`tri backup enable ${OWN_CLUSTER}`))).trimEnd();
}
