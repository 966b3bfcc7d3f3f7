import { Command, InvalidArgumentError, Option } from "commander";
import { parseDuration } from "../../shared/access/duration.ts";
import { addHost } from "../../lab/local/choose-plan.ts";
import { type ClusterPlan, type HostPlan, hostOf } from "../../lab/local/cluster-plan.ts";
import { requireControl, requireNamespaces, withClusterLock } from "../../lab/local/guards.ts";
import { execOn } from "../../lab/local/host-exec.ts";
import {
  breakDisk,
  corruptFile,
  cutHost,
  cutPower,
  freezeHost,
  healHost,
  shutDownHost,
  signalHost,
  skewClock,
} from "../../lab/local/host-faults.ts";
import { reportStores, startHost } from "../../lab/local/hosts.ts";
import { readCluster } from "../../lab/local/state.ts";
import { rejectOldCluster } from "../../shared/host/old-cluster.ts";
import { SHUTDOWN_SECONDS } from "../../shared/host/shutdown.ts";
import { type ClusterOption, collect, withCluster } from "../options/cluster-option.ts";

interface Options extends ClusterOption {
  readonly from?: readonly string[];
  readonly loss?: number;
}

interface Verb {
  readonly help: string;
  readonly done: string;
  readonly needsNamespaces?: true;
  readonly options?: () => readonly Option[];
  readonly act: (plan: ClusterPlan, host: HostPlan, options: Options) => Promise<void> | void;
}

const VERBS: Readonly<Record<string, Verb>> = {
  kill: { help: "cut the power of a host, until `tri local start`", done: "is killed", act: cutPower },
  shutdown: {
    help: "let a host hand over and terminate its pods, and power it off, until `tri local start`",
    done: "is off",
    act: (plan, host) => shutDownHost(plan, host, SHUTDOWN_SECONDS),
  },
  start: { help: "start a killed host again", done: "is starting", act: startHost },
  freeze: { help: "stop all processes and containers of a host (SIGSTOP)", done: "is frozen", act: freezeHost },
  thaw: { help: "resume a frozen host (SIGCONT)", done: "is running", act: (_, host) => signalHost(host, "SIGCONT") },
  cut: {
    help: "disconnect a host from the network, or drop a part of what it receives",
    done: "is disconnected",
    needsNamespaces: true,
    options: () => [
      new Option("--from <host>", "drop only the packets of this host and its pods; repeatable").argParser(collect),
      new Option("--loss <percent>", "drop only this share of the packets").argParser(percent),
    ],
    act: (plan, host, { from = [], loss }) =>
      cutHost(
        plan,
        host,
        from.map((name) => hostOf(plan, name)),
        loss,
      ),
  },
  stall: {
    help: "block all writes to the disk of a host (needs tri up --disk-size)",
    done: "has a stalled disk",
    act: (plan, host) => breakDisk(plan, host, "stall"),
  },
  fill: {
    help: "take all free space on the disk of a host (needs tri up --disk-size)",
    done: "has a full disk",
    act: (plan, host) => breakDisk(plan, host, "fill"),
  },
  heal: { help: "end cut, stall, fill and skew", done: "is healed", needsNamespaces: true, act: healHost },
};

function percent(text: string): number {
  if (!/^([1-9]\d?|100)$/.test(text)) throw new InvalidArgumentError("must be an integer from 1 to 100");
  return Number(text);
}

/** `local VERB NAME...` for each of {@link VERBS}, and `local corrupt`, `skew`, `add` and `exec`. */
export function hostCommands(): Command[] {
  const verbs = Object.entries(VERBS).map(([name, verb]) => {
    const sub = new Command(name).description(verb.help).argument("<host...>", "e.g. server1 or node2");
    for (const option of verb.options?.() ?? []) sub.addOption(option);
    return withCluster(sub).action(async (names: string[], options: Options) => {
      (verb.needsNamespaces ? requireNamespaces : requireControl)(options.cluster);
      const plan = readCluster(options.cluster);
      if (name === "start") rejectOldCluster(plan.dir);
      const hosts = [...new Set(names)].map((host) => hostOf(plan, host));
      await Promise.all(hosts.map(async (host) => verb.act(plan, host, options)));
      if (name === "start") await reportStores(plan, hosts);
      const done = (options.from ?? options.loss) === undefined ? verb.done : "drops packets";
      for (const host of hosts) process.stdout.write(`${host.name} ${done}\n`);
    });
  });
  return [...verbs, corruptCommand(), skewCommand(), addCommand(), execCommand()];
}

function corruptCommand(): Command {
  const sub = new Command("corrupt")
    .description("flip one bit in a file of a host, for good (needs tri up --disk-size)")
    .argument("<host>", "e.g. server3")
    .argument("[file]", "relative to the host's data directory; of a folder, the last file by name", "store/wal");
  return withCluster(sub).action((name: string, path: string, { cluster }: ClusterOption) => {
    requireControl(cluster);
    const { file, offset } = corruptFile(hostOf(readCluster(cluster), name), path);
    process.stdout.write(`byte ${offset} of ${file} is wrong\n`);
  });
}

function skewCommand(): Command {
  const sub = new Command("skew")
    .description("set the clock of a host's own processes wrong; the first time restarts them")
    .argument("<host>", "e.g. node1")
    .argument("<duration>", "how far ahead, such as 90s or 40d")
    .option("--behind", "set the clock back instead");
  return withCluster(sub).action(async (name: string, duration: string, options: ClusterOption & { behind?: true }) => {
    requireNamespaces(options.cluster);
    const plan = readCluster(options.cluster);
    await skewClock(plan, hostOf(plan, name), parseDuration(duration) * (options.behind ? -1 : 1));
    process.stdout.write(`the clock of ${name} is ${duration} ${options.behind ? "behind" : "ahead"}\n`);
  });
}

function addCommand(): Command {
  const sub = new Command("add")
    .description("add a host with an address and no processes, for use with `tri local exec`")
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
    const plan = readCluster(options.cluster);
    process.exitCode = await execOn(plan, hostOf(plan, name), words);
  });
}
