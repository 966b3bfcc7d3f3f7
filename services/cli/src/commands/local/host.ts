import { Command } from "commander";
import { addHost } from "../../local/choose-plan.ts";
import { type ClusterPlan, type HostPlan, hostOf } from "../../local/cluster-plan.ts";
import { requireControl, requireNamespaces, withClusterLock } from "../../local/guards.ts";
import { execOn } from "../../local/host-exec.ts";
import { freezeHost, killHost, requireStores, setLink, startHost } from "../../local/hosts.ts";
import { readCluster } from "../../local/state.ts";
import { SHUTDOWN_SECONDS, shutDownPods } from "../../machine/shutdown.ts";
import { type ClusterOption, withCluster } from "../options/cluster-option.ts";

interface Verb {
  readonly help: string;
  readonly done: string;
  readonly needsNamespaces?: true;
  readonly act: (plan: ClusterPlan, host: HostPlan) => Promise<void>;
}

const VERBS: Readonly<Record<string, Verb>> = {
  kill: {
    help: "kill all processes and containers of a host, until host start",
    done: "is killed",
    act: (_, host) => killHost(host),
  },
  shutdown: {
    help: "terminate the pods of a host in order and power it off, until host start",
    done: "is off",
    act: async (_, host) => {
      await shutDownPods(host, SHUTDOWN_SECONDS);
      await killHost(host);
    },
  },
  start: { help: "start a killed host again", done: "is starting", act: startHost },
  freeze: {
    help: "stop all processes and containers of a host (SIGSTOP)",
    done: "is frozen",
    act: async (_, host) => freezeHost(host, "frozen"),
  },
  thaw: {
    help: "resume a frozen host (SIGCONT)",
    done: "is running",
    act: async (_, host) => freezeHost(host, "running"),
  },
  cut: {
    help: "disconnect a host from the network",
    done: "is disconnected",
    needsNamespaces: true,
    act: (plan, host) => setLink(plan, host, "down"),
  },
  heal: {
    help: "reconnect a host to the network",
    done: "is connected",
    needsNamespaces: true,
    act: (plan, host) => setLink(plan, host, "up"),
  },
};

/** `host kill|shutdown|start|freeze|thaw|cut|heal NAME...`, `host add NAME`, `host exec NAME -- COMMAND`. */
export function hostCommand(): Command {
  const command = new Command("host").description("simulate failures of the local cluster's hosts, and add hosts");
  for (const [name, verb] of Object.entries(VERBS)) {
    const sub = new Command(name).description(verb.help).argument("<host...>", "e.g. server1 or node2");
    withCluster(sub).action(async (names: string[], options: ClusterOption) => {
      (verb.needsNamespaces ? requireNamespaces : requireControl)(options.cluster);
      const plan = readCluster(options.cluster);
      const hosts = names.map((host) => hostOf(plan, host));
      await Promise.all(hosts.map((host) => verb.act(plan, host)));
      if (name === "start") requireStores(plan, hosts);
      for (const host of hosts) process.stdout.write(`${host.name} ${verb.done}\n`);
    });
    command.addCommand(sub);
  }
  command.addCommand(addCommand());
  command.addCommand(execCommand());
  return command;
}

function addCommand(): Command {
  const sub = new Command("add")
    .description("add a host with an address and no processes, for use with host exec")
    .argument("<name>", "e.g. server4");
  return withCluster(sub).action(async (name: string, options: ClusterOption) => {
    requireNamespaces(options.cluster);
    await withClusterLock(options.cluster, async () => {
      const host = await addHost(options.cluster, name);
      process.stdout.write(`${host.name} is at ${host.address}\n`);
    });
  });
}

const EXEC_HELP = `
The command runs in the host's network namespace and cgroups. All hosts share this machine's files,
so TRIREME_DATA_DIR and TRIREME_CGROUP are set to the host's own.`;

function execCommand(): Command {
  const sub = new Command("exec")
    .description("run a command on a host, as on a separate machine")
    .argument("<host>", "e.g. server4")
    .argument("<command...>", "after --")
    .addHelpText("after", EXEC_HELP);
  return withCluster(sub).action(async (name: string, words: string[], options: ClusterOption) => {
    requireNamespaces(options.cluster);
    process.exitCode = await execOn(hostOf(readCluster(options.cluster), name), words);
  });
}
