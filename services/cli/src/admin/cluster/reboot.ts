/** `reboot`: reboot one machine at a time, and wait until the cluster is whole before the next. */
import { errorFrom, pollUntil } from "@trireme/base";
import type { Forecast } from "@trireme/controller";
import { problemsOf } from "../../shared/errors/classify.ts";
import { CliError, type Problem, cliError } from "../../shared/errors/problem.ts";
import { announceOnInterrupt } from "../../shared/interrupt.ts";
import type { Progress } from "../../shared/progress.ts";
import { stoppedServices } from "../forecast/format.ts";
import { OWN_CLUSTER, change } from "./actions.ts";
import { checkIsMember } from "./checks.ts";
import type { OpenCluster } from "./inventory.ts";
import { destinationOf } from "./machines.ts";
import { type Session, UNCHANGED, failOn, inspect } from "./session.ts";
import type { Shortfalls } from "./shortfalls.ts";
import { quote } from "./ssh.ts";

/** The time for the shutdown of a node. Its hand-over may take half, which suffices for a large volume. */
export const REBOOT_SHUTDOWN_SECONDS = 1200;
const POLL_MS = 2000;
const BOOT_ID = "cat /proc/sys/kernel/random/boot_id";

/** A cluster whose machines are reached through ssh, or a local one. */
export interface Rebootable {
  readonly machines: readonly { readonly name: string; readonly isNode: boolean }[];
  shortfalls(): Promise<Shortfalls>;
  forecastDrain(node: string): Promise<Forecast>;
  /** Resolves once the machine has handed over, and is booting or has booted again. */
  reboot(name: string, timeoutMs: number): Promise<void>;
}

export interface RebootOptions {
  /** All machines if empty. */
  readonly names: readonly string[];
  /** For the boot of each machine, and again for the cluster to become whole. */
  readonly timeoutMs: number;
  /** How long the cluster must then stay whole. A status may be stale until the controllers have a new leader. */
  readonly stableMs: number;
  readonly isDryRun: boolean;
  /** Throws unless the user agrees. */
  readonly confirm: (consequence: string) => Promise<void>;
  readonly progress: Progress;
}

/** Returns the names of the machines, in the order of their reboots. */
export async function rebootInTurn(cluster: Rebootable, options: RebootOptions): Promise<string[]> {
  const { confirm, isDryRun, progress, timeoutMs } = options;
  const machines = selectMachines(cluster, options.names);
  const names = machines.map(({ name }) => name);
  const check = async (): Promise<Shortfalls> => {
    const shortfalls = await progress.step("check the cluster", () => cluster.shortfalls());
    failOn(shortfalls.protection.map(notWhole), UNCHANGED);
    return shortfalls;
  };
  const before = await check();
  const stops: string[] = [];
  for (const { name } of machines.filter(({ isNode }) => isNode)) {
    const services = stoppedServices(await progress.step(`${name}: simulate`, () => cluster.forecastDrain(name)));
    if (services.length > 0) stops.push(`The reboot of ${name} stops ${services.join(", ")} until it is back.`);
  }
  if (isDryRun) for (const text of stops) progress.note(text);
  // The question may stay open for any time.
  else if (stops.length > 0) await confirm(stops.join(" ")).then(check);
  for (const [index, name] of isDryRun ? [] : names.entries()) {
    const rest = names.slice(index + 1).join(" ");
    const next = rest === "" ? "it is the last machine" : `then run \`tri cluster reboot ${rest}\``;
    const outcome = `the reboots stopped at "${name}"; check it with \`tri status\`; ${next}`;
    using _state = announceOnInterrupt(outcome);
    try {
      await progress.step(`${name}: hand over and reboot`, () => cluster.reboot(name, timeoutMs));
      await progress.step(`${name}: wait until the cluster is whole`, () => waitUntilWhole(cluster, before, options));
    } catch (cause) {
      throw new CliError(problemsOf(cause), { outcome, cause });
    }
  }
  return names;
}

function selectMachines({ machines }: Rebootable, names: readonly string[]): Rebootable["machines"] {
  if (names.length === 0) return machines;
  return [...new Set(names)].map((name) => {
    const found = machines.find((one) => one.name === name);
    if (found !== undefined) return found;
    const known = machines.map((one) => one.name).join(", ");
    throw cliError("not-found", `the cluster has no machine "${name}"; it has ${known}`);
  });
}

function notWhole(message: string): Problem {
  return { id: "not-ready", message, fix: "`tri status` shows the cause and its fix" };
}

/** A workload that lacked replicas before the first reboot is not waited for. */
async function waitUntilWhole(cluster: Rebootable, before: Shortfalls, options: RebootOptions): Promise<void> {
  const { progress, stableMs, timeoutMs } = options;
  let missing: readonly string[] = [];
  let wholeSince = Infinity;
  const isStable = async (): Promise<boolean> => {
    missing = await cluster.shortfalls().then(
      ({ protection, replicas }) => [...protection, ...replicas.filter((one) => !before.replicas.includes(one))],
      (thrown: unknown) => [errorFrom(thrown).message],
    );
    wholeSince = missing.length > 0 ? Infinity : Math.min(wholeSince, performance.now());
    progress.tick(missing[0]);
    return performance.now() - wholeSince >= stableMs;
  };
  const hasSettled = await pollUntil(isStable, { intervalMs: POLL_MS, timeoutMs });
  progress.tick();
  if (!hasSettled)
    throw new CliError((missing.length > 0 ? missing : ["the cluster has not stayed whole"]).map(notWhole));
}

/** Throws unless each machine responds to ssh, and belongs to the cluster. */
export async function throughSsh(session: Session, { members, server }: OpenCluster): Promise<Rebootable> {
  const { connect, progress } = session;
  const targets = members.map((member) => ({ ...member, destination: destinationOf(member) }));
  const { results, problems } = await progress.step("inspect the machines", () => inspect(session, targets));
  failOn([...problems, ...results.flatMap((one) => checkIsMember(one, server.facts.caHash))], UNCHANGED);
  const machines = results.map((one) => ({ ...one, isNode: one.role === "node" || one.facts.host?.withNode === true }));
  const read = async <T>(...args: string[]): Promise<T> =>
    JSON.parse(await connect(server.destination).run(`tri ${quote(...args, OWN_CLUSTER)}`)) as T;
  return {
    machines,
    shortfalls: () => read("cluster", "reboot", "--shortfalls"),
    forecastDrain: (node) => read("node", "simulate", "drain", node, "--output=json"),
    async reboot(name, timeoutMs) {
      const { destination, isNode } = machines.find((one) => one.name === name)!;
      const remote = connect(destination);
      const lastBoot = await remote.run(BOOT_ID);
      // A node whose pods do not end is rebooted too, since it starts no pods until then. The timer lets ssh return.
      await change(
        remote,
        `${isNode ? `tri node shutdown --timeout ${REBOOT_SHUTDOWN_SECONDS} || true` : ""}
systemd-run --quiet --on-active=1 --timer-property=AccuracySec=1 systemctl reboot`,
      );
      const hasBooted = async (): Promise<boolean> => {
        // The shared connection of the last boot would hang until its keepalive fails.
        await remote.close();
        return (await remote.run(BOOT_ID)) !== lastBoot;
      };
      const message = `machine "${name}" has not rebooted`;
      await pollUntil(hasBooted, { intervalMs: POLL_MS, timeoutMs, message, retryIf: () => true });
    },
  };
}
