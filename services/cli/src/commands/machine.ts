import { TriremeError } from "@trireme/base";
import { type JoinOptions, type Machine, readHostFile } from "@trireme/machine";
import type { HostRole } from "@trireme/pki";
import { Command, Option } from "commander";
import { findPrograms } from "../machine/programs.ts";
import { runAgent } from "../machine/run-agent.ts";
import { runServer } from "../machine/run-server.ts";
import { SHUTDOWN_SECONDS, shutDownPods } from "../machine/shutdown.ts";
import { dataDirOption } from "./cluster-option.ts";

/** Default cgroup under which the `pods` cgroup is created. */
const CGROUP = "/trireme";

interface MachineOptions {
  readonly name?: string;
  readonly address?: string;
  readonly dataDir: string;
  readonly cgroup: string;
  readonly join?: string;
  readonly token?: string;
  readonly clusterName: string;
  readonly replace?: string;
}

/** The option for the parent cgroup of a machine's pods. */
export function cgroupOption(): Option {
  return new Option("--cgroup <path>", "parent cgroup of pods").env("TRIREME_CGROUP").default(CGROUP);
}

const JOIN_HELP = `
The first start creates a cluster (server only), or joins one with --join and --token. Later starts
read the data directory. The command stays in the foreground and restarts the machine's processes
when they exit. The processes keep running after it exits, and its next start adopts them. An
interrupted join can be repeated.`;

/** `server` and `agent`: run the processes of one machine, in the foreground. */
export function machineCommand(name: "server" | "agent", description: string): Command {
  const role: HostRole = name === "server" ? "server" : "node";
  const command = new Command(name)
    .description(description)
    .addOption(new Option("--name <name>", "the machine's name, unique in the cluster").env("TRIREME_NAME"))
    .addOption(new Option("--address <ip>", "the machine's address, reachable from all others").env("TRIREME_ADDRESS"))
    .addOption(dataDirOption())
    .addOption(cgroupOption())
    .addOption(new Option("--join <url>", "https://HOST:6443 of any server of the cluster").env("TRIREME_JOIN"))
    .addOption(new Option("--token <token>", "the output of ./tri token create").env("TRIREME_TOKEN"))
    .addHelpText("after", JOIN_HELP);
  if (role === "server") {
    command
      .addOption(
        new Option("--cluster-name <name>", "name of a new cluster").env("TRIREME_CLUSTER_NAME").default("trireme"),
      )
      .addOption(
        new Option("--replace <name>", "the failed server that this one replaces; the token has to allow it").env(
          "TRIREME_REPLACE",
        ),
      );
  }
  return command.action(async (options: MachineOptions) => {
    const host = machineOf(options, role);
    const joinOptions = joinOptionsOf(options);
    const programs = findPrograms();
    const { clusterName: cluster } = options;
    process.exitCode =
      role === "server"
        ? await runServer(host, { cluster, joinOptions }, programs)
        : await runAgent(host, joinOptions, programs);
  });
}

const SHUTDOWN_HELP = `
Run it on the node. Pods with a low priority are terminated first, each within its grace period, and their
controllers replace them on other nodes. The node is NotReady and starts no pods until ./tri agent
starts again. The systemd unit runs it before the machine is powered off.`;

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
      const host = machineOf(options, "node");
      await shutDownPods(host, seconds);
      process.stdout.write(`all pods of node "${host.name}" have terminated\n`);
    });
}

/** Builds the machine description from the options, falling back to the host file. */
function machineOf(options: MachineOptions, role: HostRole): Machine {
  const { cgroup, dataDir: dir } = options;
  const file = readHostFile(dir);
  const name = options.name ?? file?.name;
  const address = options.address ?? file?.address;
  if (name === undefined || address === undefined) {
    throw new TriremeError(
      "BadRequest",
      "the first start needs --name and --address (or TRIREME_NAME and TRIREME_ADDRESS)",
    );
  }
  return { name, role, address, dir, cgroup };
}

function joinOptionsOf({ join, token, replace }: MachineOptions): JoinOptions | undefined {
  if (join === undefined && token === undefined) return undefined;
  if (join === undefined || token === undefined) {
    throw new TriremeError("BadRequest", "--join and --token must be used together");
  }
  return { join, token, ...(replace === undefined ? {} : { replace }) };
}
