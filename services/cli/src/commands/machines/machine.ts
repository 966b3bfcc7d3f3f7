import { resolve } from "node:path";
import { TriremeError, errorFrom } from "@trireme/base";
import {
  DEFAULT_RANGES,
  type JoinOptions,
  type Machine,
  type Ranges,
  addressToFollow,
  isNode,
  preloadKernelModules,
  readHostFile,
  recordRuntime,
  routeToSink,
  stopProcesses,
  waitReady,
} from "@trireme/machine";
import type { HostRole } from "@trireme/pki";
import { Command, Option } from "commander";
import { finishRecovery } from "../../admin/backup/recover.ts";
import { checkFirstStart } from "../../shared/doctor/preflight.ts";
import { requirePrivileges, requireReadableDataDir } from "../../shared/doctor/root.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { checkNewNode, defaultAddress, defaultName } from "../../admin/machine/defaults.ts";
import { type ExternalNameOptions, externalNamesOf } from "../../admin/machine/external-names.ts";
import { installService, runningUnit } from "../../admin/machine/install.ts";
import { DEFAULT_CLUSTER, prepareMachine } from "../../admin/machine/prepare.ts";
import { rejectOldCluster } from "../../shared/host/old-cluster.ts";
import { findPrograms } from "../../shared/host/programs.ts";
import { checkNotRunning, closePorts, describeStarted, execSupervisor, finishStart } from "../../admin/machine/run.ts";
import { type AcmeOptions, acmeSettings, applySettings } from "../../admin/machine/settings.ts";
import { SHUTDOWN_SECONDS, shutDownPods } from "../../shared/host/shutdown.ts";
import { type Progress, createProgress } from "../../shared/progress.ts";
import { collect, dataDirOption } from "../options/cluster-option.ts";
import { ensureBuilt } from "../../checkout/checkout.ts";
import { installPrograms, keepPrograms } from "../../checkout/install.ts";
import { CLUSTER_PROGRAMS, SERVER_PROGRAMS } from "../../checkout/packages.ts";

/** Default cgroup under which the `pods` cgroup is created. */
const CGROUP = "/trireme";

interface MachineOptions extends AcmeOptions, ExternalNameOptions, Partial<Ranges> {
  readonly withNode?: true;
  readonly install?: true;
  readonly postStart?: true;
  readonly name?: string;
  readonly address?: string;
  readonly dataDir: string;
  readonly cgroup: string;
  readonly join?: string;
  readonly token?: string;
  readonly clusterName?: string;
  readonly replace?: string;
}

export function cloudProviderOption(): Option {
  const help = "external: register new nodes with the taint that a cloud controller removes";
  return new Option("--cloud-provider <name>", help).choices(["external", "none"]);
}

/** The option for the parent cgroup of a machine's pods. */
export function cgroupOption(): Option {
  return new Option("--cgroup <path>", "parent cgroup of pods").env("TRIREME_CGROUP").default(CGROUP);
}

const JOIN_HELP = `
The first start creates a cluster (server only), or joins one with --join and --token. Later starts
read the data directory. Without --install, the command stays in the foreground and restarts the
machine's processes when they exit. The processes keep running after it exits, and its next start
adopts them. An interrupted join can be repeated. A machine moves to another address with
--address NEW --install. The only machine of a cluster follows its address by itself. If the only
server has moved, --join without a token gives a node its new address. Without systemd, --install
starts the machine in the background, and not at boot.`;

/** `server` and `agent`: run the processes of one machine. */
export function machineCommand(name: "server" | "agent", description: string): Command {
  const role: HostRole = name === "server" ? "server" : "node";
  const command = new Command(name)
    .description(description)
    .addOption(
      new Option("--name <name>", "the machine's name, unique in the cluster (default: its host name)").env(
        "TRIREME_NAME",
      ),
    )
    .addOption(
      new Option(
        "--address <ip>",
        "the machine's address, reachable from all others (default: that of its default route)",
      ).env("TRIREME_ADDRESS"),
    )
    .addOption(
      new Option("--external-address <ip>", "the public address of a machine behind NAT; '' removes it").env(
        "TRIREME_EXTERNAL_ADDRESS",
      ),
    )
    .addOption(cloudProviderOption())
    .option("--provider-id <id>", "the machine's ID in its cloud (default: the cloud controller sets it)")
    .addOption(dataDirOption())
    .addOption(cgroupOption())
    .addOption(new Option("--join <url>", "https://HOST:6443 of any server of the cluster").env("TRIREME_JOIN"))
    .addOption(new Option("--token <token>", "the output of ./tri cluster token create").env("TRIREME_TOKEN"))
    .option("--install", "run as a systemd service that starts at boot, and return when it is ready")
    .addOption(new Option("--post-start", "complete the start; used by the supervisor").hideHelp())
    .addHelpText("after", JOIN_HELP);
  if (role === "server") {
    command
      .addCommand(stopCommand())
      .addOption(new Option("--with-node", "also run pods on this machine, from now on").env("TRIREME_WITH_NODE"))
      .addOption(
        new Option(
          "--tls-san <name>",
          "add a DNS name or IP address to the API certificate; repeatable; '' removes all",
        )
          .argParser<string[]>(collect)
          .env("TRIREME_TLS_SAN"),
      )
      .addOption(
        new Option("--pod-cidr <range>", `addresses of a new cluster's pods (default: ${DEFAULT_RANGES.podCidr})`).env(
          "TRIREME_POD_CIDR",
        ),
      )
      .addOption(
        new Option(
          "--service-cidr <range>",
          `addresses of a new cluster's Services (default: ${DEFAULT_RANGES.serviceCidr})`,
        ).env("TRIREME_SERVICE_CIDR"),
      )
      .option(
        "--acme-email <address>",
        "get certificates for Ingresses from an ACME issuer; accepts its terms of service",
      )
      .option("--acme-directory <url>", "the ACME issuer (default: Let's Encrypt)")
      .option("--acme-ca <file>", "CA certificates of a private issuer's URL")
      .addOption(
        new Option("--cluster-name <name>", `name of a new cluster (default: ${DEFAULT_CLUSTER})`).env(
          "TRIREME_CLUSTER_NAME",
        ),
      )
      .addOption(
        new Option("--replace <name>", "the failed server that this one replaces; the token has to allow it").env(
          "TRIREME_REPLACE",
        ),
      );
  }
  return command.action((options: MachineOptions) => startMachine(options, role));
}

export async function startMachine(options: MachineOptions, role: HostRole): Promise<void> {
  rejectOldCluster(options.dataDir);
  const progress = createProgress();
  if (!options.postStart) await setUp(options, role, progress);
  const host = await machineOf(options, role);
  const settings = acmeSettings(options);
  if (!options.postStart) await checkFirstStart(host, options.join !== undefined, progress);
  const programs = findPrograms();
  if (options.postStart) return finishStart(host, settings, programs, progress);
  if (!options.install) checkNotRunning(host);
  await finishRecovery(host);
  const { clusterName: cluster, install = false } = options;
  const server = role === "node" && options.token === undefined && readHostFile(host.dir) ? options.join : undefined;
  const join = server === undefined ? joinOptionsOf(options) : undefined;
  const file = await prepareMachine(host, { cluster, ranges: options, join, server, install }, progress);
  recordRuntime(host.dir);
  if (isNode(host)) await preloadKernelModules();
  await closePorts(host.dir, file, progress);
  if (isNode(host) && !options.install) {
    // Pods and proxies start before the agent has reached the API. The agent retries a failure.
    await routeToSink(file, host.address).catch((thrown: unknown) => {
      progress.note(`warning: failed to route the ranges of pods and Services: ${errorFrom(thrown).message}`);
    });
  }
  if (!options.install) execSupervisor(host, file, programs);
  await installService(host, progress);
  await progress.step(`${host.name} ready`, () => waitReady(host));
  await applySettings(host, settings);
  process.stdout.write(describeStarted(host, file));
}

/** Checks the privileges of a new node, and then installs and builds what the machine needs. */
export async function setUp(
  { dataDir, install, withNode }: MachineOptions,
  role: HostRole,
  progress: Progress,
): Promise<void> {
  const file = readHostFile(dataDir);
  const runsPods = isNode({ role, withNode: withNode ?? file?.withNode });
  if (runsPods && file === undefined) requirePrivileges("a node");
  const programs = runsPods ? CLUSTER_PROGRAMS : SERVER_PROGRAMS;
  // Another machine may enable backups.
  await installPrograms(programs, progress, { withBackup: true });
  // A service starts without the installation of missing packages.
  if (install) await keepPrograms(programs, progress);
  if (runsPods) ensureBuilt("images");
}

function stopCommand(): Command {
  return new Command("stop")
    .description("stop the control plane of a server without systemd; pods keep running")
    .action(async (_: unknown, self: Command) => {
      const host = joinedMachine(self.optsWithGlobals());
      const { dir, name } = host;
      // The unit's ExecStopPost also runs this command, but only after the supervisor has exited.
      const unit = runningUnit(host);
      if (unit !== undefined) {
        throw cliError("usage", `${host.role} "${name}" runs as a service, and systemd would restart it`, {
          fix: `systemctl stop ${unit}`,
        });
      }
      await stopProcesses(dir, ["supervisor", "monitor", "control", "store", "nats"]);
      process.stdout.write(`server "${name}" is stopped\n`);
    });
}

const SHUTDOWN_HELP = `
Run it on the node. It first hands over, for about half of the timeout: stateless replicas, the
virtual IP, primaries of databases and volumes with max_loss move to other nodes. Then the remaining
pods are terminated, those with a low priority first, each within its grace period. The node is
NotReady and starts no pods until ./tri agent starts again. The systemd unit runs it before the
machine is powered off.`;

/** `node shutdown`: terminate the pods of this machine. */
export function shutdownCommand(): Command {
  return new Command("shutdown")
    .description("terminate the pods of this machine before it is powered off")
    .addOption(dataDirOption())
    .addOption(cgroupOption())
    .option("--timeout <seconds>", "total grace period for all pods", String(SHUTDOWN_SECONDS))
    .addHelpText("after", SHUTDOWN_HELP)
    .action(async (options: MachineOptions & { readonly timeout: string }) => {
      const seconds = Number(options.timeout);
      if (!Number.isInteger(seconds) || seconds < 1) {
        throw new TriremeError("BadRequest", `--timeout ${options.timeout}: must be a number of seconds, at least 1`);
      }
      const host = joinedMachine(options);
      await shutDownPods(host, seconds);
      process.stdout.write(`all pods of node "${host.name}" have terminated\n`);
    });
}

/** Builds the machine description from the options, the host file and the defaults, in this order. */
async function machineOf(options: MachineOptions, role: HostRole): Promise<Machine> {
  const dir = resolve(options.dataDir);
  const file = readHostFile(dir);
  const name = options.name ?? file?.name ?? defaultName();
  const followed = options.postStart ? undefined : await addressToFollow(dir);
  const address = options.address ?? followed ?? file?.address ?? (await defaultAddress());
  if (file === undefined && options.withNode) checkNewNode(name, address);
  const withNode = options.withNode ?? file?.withNode;
  return { name, role, withNode, address, ...externalNamesOf(options, file), dir, cgroup: options.cgroup };
}

function joinedMachine({ dataDir: dir, cgroup }: MachineOptions): Machine {
  requireReadableDataDir(dir);
  const file = readHostFile(dir);
  if (file === undefined) throw new TriremeError("NotFound", `${dir} is not a machine's data directory (--data-dir)`);
  return { ...file, dir, cgroup };
}

function joinOptionsOf({ join, token, replace }: MachineOptions): JoinOptions | undefined {
  if (join === undefined && token === undefined) return undefined;
  if (join === undefined || token === undefined) {
    throw new TriremeError("BadRequest", "--join and --token must be used together");
  }
  return { join, token, ...(replace === undefined ? {} : { replace }) };
}
