import { Command } from "commander";
import { beginCommand } from "../shared/access/command.ts";
import { installedRelease } from "../shared/host/release.ts";
import { assemble, commandPath } from "./conventions.ts";
import { helpCommand } from "./help.ts";

/** The commands that only group subcommands, with their descriptions. */
const NOUNS = {
  backup: "back up and restore projects; `tri cluster backup` saves the cluster's own state",
  cluster: "create, configure and upgrade a cluster",
  local: "start and stop the local cluster, and simulate failures of its hosts",
  node: "drain, remove and recover nodes",
} as const;

/** A group of commands that are loaded from the same module. */
interface Family {
  /** The command that these are subcommands of. */
  readonly noun?: keyof typeof NOUNS;
  /** Command names, available without loading the module. */
  readonly names: readonly string[];
  readonly load: () => Promise<readonly Command[]>;
}

/**
 * All commands. Only the module of the requested command is loaded, because TLS,
 * certificates and gRPC dominate the start-up time.
 */
export const FAMILIES: readonly Family[] = [
  { names: ["up"], load: async () => [(await import("./deploy/up.ts")).upCommand()] },
  { names: ["down"], load: async () => [(await import("./deploy/down.ts")).downCommand()] },
  { names: ["status"], load: async () => [(await import("./local/status.ts")).statusCommand()] },
  { names: ["upgrade"], load: async () => [(await import("./machines/upgrade.ts")).upgradeCommand()] },
  { names: ["uninstall"], load: async () => [(await import("./machines/uninstall.ts")).uninstallCommand()] },
  { names: ["image"], load: async () => [(await import("./deploy/image.ts")).imageCommand()] },
  { names: ["volume"], load: async () => [(await import("./change/volume.ts")).volumeCommand()] },
  { names: ["apply", "plan"], load: async () => (await import("./deploy/apply.ts")).applyCommands() },
  { names: ["config", "build"], load: async () => (await import("./deploy/project.ts")).projectCommands() },
  { names: ["watch"], load: async () => [(await import("./deploy/watch.ts")).watchCommand()] },
  { names: ["stop", "start"], load: async () => (await import("./change/stop.ts")).stopCommands() },
  { names: ["pull"], load: async () => [(await import("./deploy/pull.ts")).pullCommand()] },
  { names: ["rollback"], load: async () => [(await import("./change/rollback.ts")).rollbackCommand()] },
  { names: ["history", "diff", "undo"], load: async () => (await import("./inspect/history.ts")).historyCommands() },
  { names: ["compose"], load: async () => [(await import("./deploy/compose.ts")).composeCommand()] },
  { names: ["user"], load: async () => [(await import("./team/user.ts")).userCommand()] },
  { names: ["secret"], load: async () => [(await import("./team/secret.ts")).secretCommand()] },
  { names: ["notify"], load: async () => [(await import("./team/notify.ts")).notifyCommand()] },
  { names: ["get"], load: async () => [(await import("./inspect/get.ts")).getCommand()] },
  { names: ["ps"], load: async () => [(await import("./inspect/ps.ts")).psCommand()] },
  { names: ["open"], load: async () => [(await import("./inspect/open.ts")).openCommand()] },
  { names: ["ui"], load: async () => [(await import("./inspect/ui.ts")).uiCommand()] },
  { names: ["describe"], load: async () => [(await import("./inspect/describe.ts")).describeCommand()] },
  { names: ["why"], load: async () => [(await import("./inspect/why.ts")).whyCommand()] },
  { names: ["trace"], load: async () => [(await import("./inspect/trace.ts")).traceCommand()] },
  { names: ["events"], load: async () => [(await import("./inspect/events.ts")).eventsCommand()] },
  { names: ["top"], load: async () => [(await import("./inspect/top.ts")).topCommand()] },
  { names: ["logs"], load: async () => [(await import("./inspect/logs.ts")).logsCommand()] },
  { names: ["exec"], load: async () => [(await import("./inspect/exec.ts")).execCommand()] },
  { names: ["run"], load: async () => [(await import("./deploy/run.ts")).runCommand()] },
  { names: ["cp"], load: async () => [(await import("./inspect/cp.ts")).cpCommand()] },
  { names: ["scale"], load: async () => [(await import("./change/scale.ts")).scaleCommand()] },
  { names: ["port-forward"], load: async () => [(await import("./inspect/port-forward.ts")).portForwardCommand()] },
  { names: ["rollout", "restart"], load: async () => (await import("./change/rollout.ts")).rolloutCommands() },
  { names: ["delete"], load: async () => [(await import("./change/delete.ts")).deleteCommand()] },
  { names: ["clone"], load: async () => [(await import("./data/clone.ts")).cloneCommand()] },
  { names: ["server", "agent"], load: machineCommands },
  { names: ["login"], load: async () => [(await import("./team/login.ts")).loginCommand()] },
  {
    noun: "backup",
    names: ["enable", "disable", "status"],
    load: async () => (await import("./data/backup.ts")).scheduleCommands(),
  },
  {
    noun: "backup",
    names: ["now", "list"],
    load: async () => (await import("./data/project-backups.ts")).projectBackupCommands(),
  },
  {
    noun: "backup",
    names: ["restore"],
    load: async () => [(await import("./data/restore-project.ts")).restoreProjectCommand()],
  },
  { noun: "backup", names: ["verify"], load: async () => [(await import("./data/verify.ts")).verifyCommand()] },
  {
    noun: "cluster",
    names: ["create", "add", "remove", "upgrade"],
    load: async () => (await import("./machines/cluster.ts")).clusterCommands(),
  },
  {
    noun: "cluster",
    names: ["verify"],
    load: async () => [(await import("./machines/verify.ts")).verifyClusterCommand()],
  },
  { noun: "cluster", names: ["reboot"], load: async () => [(await import("./machines/reboot.ts")).rebootCommand()] },
  { noun: "cluster", names: ["set"], load: async () => [(await import("./machines/settings.ts")).setCommand()] },
  { noun: "cluster", names: ["backup"], load: async () => [(await import("./data/backup.ts")).backupCommand()] },
  { noun: "cluster", names: ["restore"], load: async () => [(await import("./data/restore.ts")).restoreCommand()] },
  {
    noun: "cluster",
    names: ["kubeconfig"],
    load: async () => [(await import("./local/kubeconfig.ts")).kubeconfigCommand()],
  },
  { noun: "cluster", names: ["token"], load: async () => [(await import("./machines/token.ts")).tokenCommand()] },
  { noun: "cluster", names: ["certs"], load: async () => [(await import("./data/certs.ts")).certsCommand()] },
  { noun: "cluster", names: ["keys"], load: async () => [(await import("./data/secrets.ts")).keysCommand()] },
  { noun: "cluster", names: ["audit"], load: async () => [(await import("./team/audit.ts")).auditCommand()] },
  { noun: "cluster", names: ["metrics"], load: async () => [(await import("./data/metrics.ts")).metricsCommand()] },
  {
    noun: "node",
    names: ["recover", "remove", "shutdown"],
    load: async () => (await import("./machines/remove.ts")).nodeCommands(),
  },
  {
    noun: "node",
    names: ["drain", "cordon", "uncordon"],
    load: async () => (await import("./machines/drain.ts")).drainCommands(),
  },
  { noun: "node", names: ["simulate"], load: async () => [(await import("./machines/simulate.ts")).simulateCommand()] },
  { noun: "local", names: ["up"], load: async () => [(await import("./deploy/up.ts")).localUpCommand()] },
  { noun: "local", names: ["down"], load: async () => [(await import("./deploy/down.ts")).localDownCommand()] },
  {
    noun: "local",
    names: "kill shutdown start freeze thaw cut stall fill heal corrupt skew add exec".split(" "),
    load: async () => (await import("./local/host.ts")).hostCommands(),
  },
  { names: ["doctor"], load: async () => [(await import("./machines/doctor.ts")).doctorCommand()] },
  ...(installedRelease() === undefined ? [{ names: ["test", "bench", "dev"], load: developCommands }] : []),
  { names: ["explain"], load: async () => [(await import("./explain.ts")).explainCommand()] },
  { names: ["version"], load: async () => [(await import("./version.ts")).versionCommand()] },
  {
    names: ["completion", "__complete"],
    load: async () => (await import("./completion.ts")).completionCommands(createProgram),
  },
  { names: ["help"], load: async () => [helpCommand(createProgram)] },
];

/** The first words of all commands. */
export const COMMAND_NAMES = [...new Set(FAMILIES.flatMap(({ noun, names }) => noun ?? names))];

async function developCommands(): Promise<readonly Command[]> {
  return (await import("./develop/develop.ts")).developCommands(createProgram);
}

async function machineCommands(): Promise<readonly Command[]> {
  const [{ machineCommand }, { removeServerCommand }, { recoverCommand }] = await Promise.all([
    import("./machines/machine.ts"),
    import("./machines/remove.ts"),
    import("./machines/recover.ts"),
  ]);
  return [
    machineCommand("server", "run a server: create a cluster, join one, or restart")
      .addCommand(removeServerCommand())
      .addCommand(recoverCommand()),
    machineCommand("agent", "run a node: join a cluster, or restart"),
  ];
}

/** Returns the families of the command that a command line names, or of its noun, or else all. */
function familiesOf([first = "", second = ""]: readonly string[]): readonly Family[] {
  if (first === "--help" || first === "-h") return [];
  const named = FAMILIES.filter(({ noun, names }) => noun === first || (noun === undefined && names.includes(first)));
  const exact = named.filter(({ noun, names }) => noun === undefined || names.includes(second));
  return [exact, named].find(({ length }) => length > 0) ?? FAMILIES;
}

/** Builds the CLI with only the modules that the canonical arguments `args` need. By default it has all commands. */
export async function createProgram(args: readonly string[] = []): Promise<Command> {
  const program = new Command("tri");
  // Options meant for a container's command must not be parsed as options of `tri`.
  program.enablePositionalOptions();
  program.hook("preAction", (_, command) => beginCommand(commandPath(command)));
  const loaded = await Promise.all(familiesOf(args).map(async ({ noun, load }) => ({ noun, commands: await load() })));
  for (const [noun, families] of Map.groupBy(loaded, (one) => one.noun)) {
    const parent = noun === undefined ? program : program.command(noun).description(NOUNS[noun]);
    for (const command of families.flatMap(({ commands }) => commands))
      parent.addCommand(command, { hidden: command.name().startsWith("__") });
  }
  return assemble(program);
}
