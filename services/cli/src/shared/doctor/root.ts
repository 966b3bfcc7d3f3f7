import { cliError } from "../errors/problem.ts";
import { isDataDirDenied } from "../service-settings.ts";
import { containerObstacle } from "./privileges.ts";

export function requireRootFor(subject: string): void {
  const uid = process.getuid?.();
  if (uid === 0) return;
  throw cliError("needs-root", `${subject} needs root (network namespaces, cgroups, containers)`, {
    place: `user ${uid}`,
    fix: "use sudo to run this command",
  });
}

/** Throws unless this process can create namespaces, cgroups and containers. */
export function requirePrivileges(subject: string): void {
  requireRootFor(subject);
  const obstacle = containerObstacle();
  if (obstacle !== undefined) throw cliError("no-containers", obstacle.cause, { place: subject, fix: obstacle.fix });
}

/** Throws if this user may not read a data directory, which would otherwise appear to belong to no machine. */
export function requireReadableDataDir(dir: string): void {
  if (!isDataDirDenied(dir)) return;
  throw cliError("needs-root", "only root can read the data directory of this machine", {
    place: `user ${process.getuid?.()}`,
    fix: "use sudo to run this command",
  });
}
