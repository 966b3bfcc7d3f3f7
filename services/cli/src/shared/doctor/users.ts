import { type Programs, USERS, readLivePid, runsAsRoot, sandboxObstacle } from "@trireme/machine";
import { type CheckResult, warn } from "./result.ts";

const PROXIES = ["ingress", "relay", "balancer"];

/** Reports the processes of these data directories that are root although they have a user of their own. */
export function checkUsers(dirs: readonly string[], programs: Programs): CheckResult[] {
  const found = Object.keys(USERS).flatMap((name) =>
    dirs
      .flatMap((dir) => readLivePid(`${dir}/run/${name}.pid`) ?? [])
      .flatMap(({ pid }) => (runsAsRoot(pid) ? { name, pid } : [])),
  );
  if (found.length === 0) return [];
  const message = `running as root: ${[...new Set(found.map(({ name }) => name))].join(", ")}`;
  const obstacle = sandboxObstacle(programs);
  if (obstacle !== undefined) {
    const remedy = "their sandbox needs CAP_SYS_ADMIN, util-linux, and programs that all users can read";
    return [warn("process users", `${message} (${obstacle})`, `${remedy}; then run tri upgrade`)];
  }
  if (found.some(({ name }) => !PROXIES.includes(name))) return [warn("process users", message, "run tri upgrade")];
  const remedy = "an upgrade leaves proxies running; restart them when their connections may be closed";
  return [warn("process users", message, remedy, `kill ${found.map(({ pid }) => pid).join(" ")}`)];
}
