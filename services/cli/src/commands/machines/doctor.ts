import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { clusterOfContext, contextSettings, loadKubeconfig } from "@trireme/client";
import { type Ranges, findProgram, pinnedRuntime, readHostFile } from "@trireme/machine";
import type { HostRole } from "@trireme/pki";
import { readSettings } from "@trireme/release";
import { Command, Option } from "commander";
import { serverAccess } from "../../shared/access/server-access.ts";
import { readVerdict } from "../../shared/access/verdict.ts";
import { newRanges } from "../../shared/addresses/ranges.ts";
import { checkBackupPrograms, checkFacts } from "../../shared/doctor/checks.ts";
import { checkContext, checkNodes } from "../../shared/doctor/cluster.ts";
import { checkControlPlane } from "../../shared/doctor/control-plane.ts";
import { checkEscapes } from "../../shared/doctor/escapes.ts";
import { collectFacts } from "../../shared/doctor/facts.ts";
import { dataDirFlag } from "../../shared/doctor/installation-checks.ts";
import { checkMachines } from "../../shared/doctor/monitor.ts";
import { containerObstacle } from "../../shared/doctor/privileges.ts";
import { checkDamage, checkQuorum, isMember, probeMembers } from "../../shared/doctor/quorum.ts";
import { type CheckResult, fail, formatResult, ok } from "../../shared/doctor/result.ts";
import { checkRotation } from "../../shared/doctor/rotation.ts";
import { checkUsers } from "../../shared/doctor/users.ts";
import { checkWebhooks } from "../../shared/doctor/webhooks.ts";
import { localClusterOf } from "../../lab/local/api.ts";
import { isOffline } from "../../lab/local/choose-plan.ts";
import { checkDrivers } from "../../lab/local/drivers/checks.ts";
import { PROBES } from "../../lab/local/drivers/probes.ts";
import { localDamage } from "../../lab/local/hosts.ts";
import { keeperPid } from "../../lab/local/keeper.ts";
import { findCluster } from "../../lab/local/state.ts";
import { localVerdict } from "../local/verdict.ts";
import { defaultAddress } from "../../admin/machine/defaults.ts";
import { findPrograms } from "../../shared/host/programs.ts";
import { isDataDirDenied } from "../../shared/service-settings.ts";
import { type AccessOptions, kubeconfigFiles, withAccess, withClient } from "../options/access-options.ts";

const HELP = `
Checks the kernel, programs, ports, disk, clock, certificates, processes and firewalls of this machine.
On a node, and for a running local cluster, it also sends packets: from a temporary pod to other pods,
a Service, the cluster DNS and the machine's nameserver, and from a client to a published port and the
Ingress. With --cluster, --context or --kubeconfig, it checks only the nodes of that cluster.

Lines that start with $ are fixes for a root shell. The exit code is 1 if any check fails. Warnings do
not change it.`;

interface DoctorOptions extends AccessOptions, Partial<Ranges> {
  readonly role?: HostRole;
  readonly address?: string;
  readonly offline?: true;
}

/** `doctor`: checks a machine before and after it joins a cluster. */
export function doctorCommand(): Command {
  const command = new Command("doctor")
    .description("check this machine and its pod network, and print fixes")
    .addOption(new Option("--role <role>", "the machine's intended role; default: both").choices(["server", "node"]))
    .addOption(new Option("--address <ip>", "the machine's intended address").env("TRIREME_ADDRESS"))
    .option("--pod-cidr <cidr>", "the intended pod range")
    .option("--service-cidr <cidr>", "the intended Service range")
    .option("--offline", "do not check the way from pods to the outside (env: TRIREME_OFFLINE=1)")
    .addHelpText("after", HELP);
  return withAccess(command).action(async (options: DoctorOptions) => {
    const { context, kubeconfig } = options;
    const isOfCluster = command.getOptionValueSource("cluster") === "cli" || (context ?? kubeconfig) !== undefined;
    if (isOfCluster) return checkCluster(options);
    return checkMachine(options);
  });
}

/** Prints results, and sets the exit code if one is a failure. */
function report(results: readonly CheckResult[]): void {
  process.stdout.write(results.map(formatResult).join(""));
  if (results.some(({ level }) => level === "fail")) process.exitCode = 1;
}

async function checkMachine(options: DoctorOptions): Promise<void> {
  const dir = resolve(options.dataDir);
  const cluster = options.cluster ?? "local";
  const local = readHostFile(dir) === undefined && options.role === undefined ? findCluster(cluster) : undefined;
  report(checkEscapes("node", process.versions.node));
  const obstacle = containerObstacle();
  if (isDataDirDenied(dir) && local === undefined) {
    // The other checks would report the machine's own ports and routes as conflicts.
    report([fail("user", "not root, so the data directory is not readable", "use sudo to check this machine")]);
  } else if (obstacle !== undefined && options.role === undefined && readHostFile(dir) === undefined) {
    // The checks of a node would all fail, and hide this cause.
    report(checkDrivers(obstacle, PROBES));
  } else await checkHost(dir, options);
  await checkCurrentContext(options);
  if (local !== undefined && keeperPid(local) !== undefined) await checkCluster({ ...options, cluster });
}

async function checkHost(dir: string, options: DoctorOptions): Promise<void> {
  const facts = await collectFacts(dir, {
    ...options,
    ranges: newRanges(options),
    hasOutside: !isOffline(options, process.env.TRIREME_OFFLINE),
    // Without a default route, the fix has a placeholder.
    defaultAddress: () => defaultAddress().catch(() => undefined),
  });
  const pinned = pinnedRuntime();
  report([ok("runtime", pinned === undefined ? "the system's programs" : `pinned, in ${pinned}`)]);
  report([...checkFacts(facts), ...checkRotation([dir], dataDirFlag(dir)), ...checkUsers([dir], findPrograms())]);
  const own = facts.servers.find(({ name }) => name === facts.installation?.file.name);
  // A lost majority is already reported.
  if (own === undefined || facts.members === undefined || checkQuorum(facts.members, "").length > 0) return;
  const { client } = await serverAccess(dir);
  try {
    const verdict = await readVerdict(client, undefined);
    report(checkControlPlane(verdict, { name: own.name, dir }));
    if (own.readyStatus !== 200 || !facts.members.some(({ status }) => status?.hasLeader)) return;
    report(await checkWebhooks(client));
    const repository = (await readSettings(client))?.["backup.repository"] ?? "";
    report(checkBackupPrograms(repository, facts.system, findProgram));
  } finally {
    client.close();
  }
}

/** Checks the selected context, or the current one if it is of Trireme. Returns false if it fails. */
async function checkCurrentContext({ context, dataDir, kubeconfig }: DoctorOptions): Promise<boolean> {
  const config = loadKubeconfig(kubeconfig === undefined ? kubeconfigFiles().filter(existsSync) : [kubeconfig]);
  const name = context ?? config.currentContext;
  const isSelected = (context ?? kubeconfig) !== undefined;
  if (name === undefined || !(isSelected || clusterOfContext(config, name).name.startsWith("trireme-"))) return true;
  const result = await checkContext(name, contextSettings(config, name), dataDirFlag(resolve(dataDir)));
  report([result]);
  return result.level !== "fail";
}

async function checkCluster(options: DoctorOptions): Promise<void> {
  if ((options.context ?? options.kubeconfig) !== undefined && !(await checkCurrentContext(options))) return;
  const plan =
    (options.context ?? options.kubeconfig) === undefined ? findCluster(options.cluster ?? "local") : undefined;
  if (plan !== undefined && keeperPid(plan) !== undefined) {
    const damage = plan.servers.flatMap((host) => checkDamage(localDamage(plan, host), `store of ${host.name}`));
    report(damage);
    if (damage.some(({ level }) => level === "fail")) return;
    const members = await probeMembers(
      plan.servers.filter(({ dir }) => isMember(dir)),
      `${plan.dir}/pki`,
      "operator",
    );
    const results = checkQuorum(members, `tri server recover --cluster ${plan.name}`);
    report(results);
    if (results.length > 0) return;
    report(
      checkUsers(
        [plan, ...plan.managed].map(({ dir }) => dir),
        findPrograms(),
      ),
    );
    report(
      checkRotation(
        plan.servers.map(({ dir }) => dir),
        ` --cluster ${plan.name}`,
      ),
    );
  }
  await withClient(options, async (access) => {
    const local = localClusterOf(access);
    const hasOutside = !isOffline(options, process.env.TRIREME_OFFLINE, local?.shape);
    const onNode = (node: string, command: string): string =>
      local === undefined
        ? `ssh root@${node} '${command}'`
        : `tri local exec ${node} --cluster ${local.shape.name} -- sh -c '${command}'`;
    report(checkControlPlane(await (local ? localVerdict(local) : readVerdict(access.client, undefined))));
    report(await checkMachines(access.client));
    report(await checkWebhooks(access.client));
    report(await checkNodes(access.client, hasOutside, (node) => ({ onNode: (command) => onNode(node, command) })));
  });
}
