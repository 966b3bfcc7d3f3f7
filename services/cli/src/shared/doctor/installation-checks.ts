import { statusFindings } from "@trireme/health";
import { DATA_DIR, type Ranges, isNode } from "@trireme/machine";
import { canMove, moveCommands } from "../addresses/move.ts";
import { type Route, overlapsOf, rangeOptions } from "../addresses/ranges.ts";
import type { Installation } from "./installation.ts";
import { failureOf } from "./monitor.ts";
import { type CheckResult, fail, ok, warn } from "./result.ts";

export function dataDirFlag(dir: string): string {
  return dir === DATA_DIR ? "" : ` --data-dir ${dir}`;
}

/** Returns the command that starts a machine, or restarts its supervisor. Pods keep running. */
export function restartCommand({ dir, file, unit }: Installation): string {
  if (unit !== undefined) return `systemctl restart ${unit}`;
  return `tri ${file.role === "server" ? "server" : "agent"}${dataDirFlag(dir)} --install`;
}

/** Whether the machine's processes should be working, so that further checks of them are meaningful. */
export function isUp({ isSupervised, moved }: Installation): boolean {
  return isSupervised && moved === undefined;
}

export function checkInstallation(installation: Installation, hasRules: boolean): CheckResult[] {
  // The fix for an address also starts the machine.
  if (installation.moved !== undefined) return [checkMoved(installation, installation.moved.current)];
  const { file, weight } = installation;
  const results = [ok("address", file.address), ...checkProcesses(installation, hasRules)];
  if (!isNode(file)) return results;
  if (weight === undefined) return [...results, ok("CPU weight", "pods do not outweigh the system")];
  const { path, value, normal } = weight;
  const message = `pods have the weight ${value}, and the system with sshd and Trireme ${normal}`;
  return [...results, fail("CPU weight", message, "give both the same weight", `echo ${normal} >${path}`)];
}

function checkMoved({ dir, file, servers }: Installation, current: string | undefined): CheckResult {
  const message = `${file.address} is no longer on any interface`;
  const commands = moveCommands({ dir, address: current ?? "NEW" }, file, servers);
  const remedy = "restore the address, or move to the new one";
  return canMove(file, servers)
    ? fail("address", message, remedy, commands)
    : fail("address", message, `${remedy}:\n${commands}`);
}

function checkProcesses(installation: Installation, hasRules: boolean): CheckResult[] {
  const { dir, file, hasPods, isSupervised, running, status, unit } = installation;
  const names = [...running.keys()];
  const failures = statusFindings(file.name, status, isNode(file)).map(failureOf);
  if (isSupervised) return failures.length > 0 ? failures : [ok("processes", names.join(", "))];
  const left = [...names, ...(hasPods ? ["pods"] : [])];
  const message = [
    `${file.role} "${file.name}" is stopped`,
    ...(left.length > 0 ? [`still running: ${left.join(", ")}`] : []),
    ...(hasPods && !hasRules ? ["its nftables rules are gone, so Services fail and NetworkPolicies do not apply"] : []),
  ].join("; ");
  const log = unit === undefined ? `${dir}/log/supervisor.log` : `journalctl -u ${unit}`;
  const remedy = `start it (if that fails, see ${log}), or remove it with tri uninstall${dataDirFlag(dir)}`;
  return [fail("processes", message, remedy, restartCommand(installation))];
}

export function leftovers(dir: string): CheckResult {
  return fail(
    "leftovers",
    `the rules of a node are in the kernel, but ${dir} has not joined a cluster`,
    "pass the --data-dir of that node, or remove its services and reboot, which ends its pods and rules",
    "tri uninstall --yes --keep-release && reboot",
  );
}

/** Checks a cluster's ranges or, if `isNew`, those that a new cluster would have. */
export function checkRanges(ranges: Ranges, routes: readonly Route[], isNew: boolean): CheckResult[] {
  const overlaps = overlapsOf(ranges, routes);
  if (overlaps.length === 0) return [ok("ranges", `pods ${ranges.podCidr}, Services ${ranges.serviceCidr}`)];
  const options = rangeOptions(ranges, routes);
  if (isNew) {
    const remedy = `pass ${options} to the first tri server, and check these ranges`;
    return [fail("ranges", overlaps.map(({ message }) => message).join("; "), remedy, `tri doctor ${options}`)];
  }
  return overlaps.map(({ message, isSummary, route }) => {
    const recreate = `create a new cluster with ${options}`;
    if (isSummary) return warn("ranges", message, `if that network has hosts in the range, ${recreate}`);
    const remedy = `the ranges of a cluster are fixed: ${recreate}, or renumber that network`;
    // Without its address or route, the machine would lose its own network.
    if (route.gateway === undefined) return fail("ranges", message, remedy, removalOfNetwork(route, routes));
    const table = route.table === undefined ? "" : ` table ${route.table}`;
    return fail("ranges", message, `${remedy}, or remove the route`, `ip route del ${route.dst}${table}`);
  });
}

/** Returns the command that removes a directly attached network, unless the default route uses its device. */
function removalOfNetwork({ dev, dst }: Route, routes: readonly Route[]): string | undefined {
  if (routes.some((route) => route.dst === "default" && route.dev === dev)) return undefined;
  return `ip address flush dev ${dev} to ${dst} && ip route flush dev ${dev} to ${dst} table all`;
}
