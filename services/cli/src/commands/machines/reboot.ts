import type { ApiClient } from "@trireme/client";
import { Command, Option } from "commander";
import { type ClusterSelection, openCluster } from "../../admin/cluster/open.ts";
import { REBOOT_SHUTDOWN_SECONDS, type Rebootable, rebootInTurn, throughSsh } from "../../admin/cluster/reboot.ts";
import { readShortfalls } from "../../admin/cluster/shortfalls.ts";
import { runForecast } from "../../admin/forecast/run.ts";
import { withAdminClient } from "../../lab/local/api.ts";
import { type ClusterPlan, hostOf } from "../../lab/local/cluster-plan.ts";
import { requireControl, withClusterLock } from "../../lab/local/guards.ts";
import { shutDownHost } from "../../lab/local/host-faults.ts";
import { startHost } from "../../lab/local/hosts.ts";
import { readCluster } from "../../lab/local/state.ts";
import { parseDuration } from "../../shared/access/duration.ts";
import { type Progress, createProgress } from "../../shared/progress.ts";
import { type AccessOptions, withAccess, withClient } from "../options/access-options.ts";
import { confirmUnless } from "../options/confirm.ts";
import { selectTarget } from "../options/target.ts";
import { inSession } from "./cluster.ts";

interface Options extends AccessOptions, ClusterSelection {
  readonly timeout?: number;
  readonly dryRun?: true;
  readonly shortfalls?: true;
  readonly yes: boolean;
}

/** A standby may have to copy its whole database. */
const TIMEOUT_MS = 900_000;
const STABLE_MS = 10_000;

const HELP = `
The command refuses to start unless the cluster is whole: all machines are ready, the store's members
have caught up, databases have their standbys in sync, and volumes with max_loss have a current copy.
Each machine hands over and reboots. The next follows once the cluster is whole again, and the
services have their replicas. The command asks first if a service cannot move.

It reaches the machines through ssh, like \`tri cluster upgrade\`. In a local cluster, a reboot is
\`tri local shutdown\` and \`tri local start\`.`;

export function rebootCommand(): Command {
  const command = new Command("reboot")
    .description("reboot the machines of a cluster in turn, and wait until the data is protected before the next")
    .argument("[machine...]", "names in the cluster (default: all)")
    .option("--timeout <duration>", "maximum wait for a boot, and then for the cluster (default: 15m)", parseDuration)
    .option("--dry-run", "only check the cluster, and name the services that would stop")
    .option("-y, --yes", "do not ask for confirmation if a service must stop", false)
    .addOption(new Option("--via <machine>", "a server of the cluster, if you have no context").conflicts("context"))
    // The command runs this on a server, since it may not reach the API itself.
    .addOption(new Option("--shortfalls").hideHelp())
    .addHelpText("after", HELP);
  return withAccess(command).action(async (names: string[], options: Options) => {
    if (options.shortfalls)
      return print(JSON.stringify(await withClient(options, ({ client }) => readShortfalls(client))));
    const { dryRun: isDryRun = false, timeout: timeoutMs = TIMEOUT_MS } = options;
    const run = async (cluster: Rebootable, progress: Progress): Promise<string> => {
      const confirm = confirmUnless(options.yes);
      const done = await rebootInTurn(cluster, { names, timeoutMs, stableMs: STABLE_MS, isDryRun, confirm, progress });
      return `${isDryRun ? "would reboot" : "rebooted"} ${done.join(", ")}; the cluster is whole`;
    };
    const local = options.via === undefined ? selectTarget(options).local : undefined;
    if (local === undefined) {
      return inSession(options, async (session) =>
        run(await throughSsh(session, await openCluster(session, options)), session.progress),
      );
    }
    const plan = readCluster(local);
    requireControl(local);
    print(await withClusterLock(local, () => run(localCluster(plan), createProgress())));
  });
}

function localCluster(plan: ClusterPlan): Rebootable {
  const read = <T>(work: (client: ApiClient) => Promise<T>): Promise<T> => withAdminClient(plan, work);
  return {
    machines: plan.managed.map(({ name }) => ({ name, isNode: plan.nodes.some((one) => one.name === name) })),
    shortfalls: () => read(readShortfalls),
    forecastDrain: (node) => read((client) => runForecast(client, { type: "drain", nodes: [node], options: {} })),
    async reboot(name) {
      await shutDownHost(plan, hostOf(plan, name), REBOOT_SHUTDOWN_SECONDS);
      await startHost(plan, hostOf(plan, name));
    },
  };
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}
