import { Command } from "commander";
import { beginCommand } from "../access/command.ts";
import { installedRelease } from "../machine/release.ts";
import { assemble, commandPath } from "./conventions.ts";

/** A group of commands that are loaded from the same module. */
interface Family {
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
  { names: ["kubeconfig"], load: async () => [(await import("./local/kubeconfig.ts")).kubeconfigCommand()] },
  { names: ["upgrade"], load: async () => [(await import("./machines/upgrade.ts")).upgradeCommand()] },
  { names: ["uninstall"], load: async () => [(await import("./machines/uninstall.ts")).uninstallCommand()] },
  { names: ["host"], load: async () => [(await import("./local/host.ts")).hostCommand()] },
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
  { names: ["secrets"], load: async () => [(await import("./data/secrets.ts")).secretsCommand()] },
  { names: ["get"], load: async () => [(await import("./inspect/get.ts")).getCommand()] },
  { names: ["ps"], load: async () => [(await import("./inspect/ps.ts")).psCommand()] },
  { names: ["open"], load: async () => [(await import("./inspect/open.ts")).openCommand()] },
  { names: ["ui"], load: async () => [(await import("./inspect/ui.ts")).uiCommand()] },
  { names: ["describe"], load: async () => [(await import("./inspect/describe.ts")).describeCommand()] },
  { names: ["why"], load: async () => [(await import("./inspect/why.ts")).whyCommand()] },
  { names: ["trace"], load: async () => [(await import("./inspect/trace.ts")).traceCommand()] },
  { names: ["events"], load: async () => [(await import("./inspect/events.ts")).eventsCommand()] },
  { names: ["audit"], load: async () => [(await import("./team/audit.ts")).auditCommand()] },
  { names: ["top"], load: async () => [(await import("./inspect/top.ts")).topCommand()] },
  { names: ["logs"], load: async () => [(await import("./inspect/logs.ts")).logsCommand()] },
  { names: ["exec"], load: async () => [(await import("./inspect/exec.ts")).execCommand()] },
  { names: ["run"], load: async () => [(await import("./deploy/run.ts")).runCommand()] },
  { names: ["cp"], load: async () => [(await import("./inspect/cp.ts")).cpCommand()] },
  { names: ["scale"], load: async () => [(await import("./change/scale.ts")).scaleCommand()] },
  { names: ["port-forward"], load: async () => [(await import("./inspect/port-forward.ts")).portForwardCommand()] },
  { names: ["rollout", "restart"], load: async () => (await import("./change/rollout.ts")).rolloutCommands() },
  { names: ["delete"], load: async () => [(await import("./change/delete.ts")).deleteCommand()] },
  { names: ["certs"], load: async () => [(await import("./data/certs.ts")).certsCommand()] },
  { names: ["backup"], load: async () => [(await import("./data/backup.ts")).backupCommand()] },
  { names: ["clone"], load: async () => [(await import("./data/clone.ts")).cloneCommand()] },
  { names: ["restore"], load: async () => [(await import("./data/restore.ts")).restoreCommand()] },
  { names: ["server", "agent"], load: machineCommands },
  { names: ["cluster"], load: async () => [(await import("./machines/cluster.ts")).clusterCommand()] },
  { names: ["node"], load: async () => [(await import("./machines/remove.ts")).nodeCommand()] },
  { names: ["cordon", "uncordon", "drain"], load: async () => (await import("./machines/drain.ts")).drainCommands() },
  { names: ["simulate"], load: async () => [(await import("./machines/simulate.ts")).simulateCommand()] },
  { names: ["token"], load: async () => [(await import("./machines/token.ts")).tokenCommand()] },
  { names: ["metrics"], load: async () => [(await import("./data/metrics.ts")).metricsCommand()] },
  { names: ["doctor"], load: async () => [(await import("./machines/doctor.ts")).doctorCommand()] },
  ...(installedRelease() === undefined ? [{ names: ["test", "bench", "dev"], load: developCommands }] : []),
  { names: ["explain"], load: async () => [(await import("./explain.ts")).explainCommand()] },
  { names: ["create"], load: async () => [(await import("./deploy/create.ts")).createCommand()] },
  { names: ["version"], load: async () => [(await import("./version.ts")).versionCommand()] },
  {
    names: ["completion", "__complete"],
    load: async () => (await import("./completion.ts")).completionCommands(createProgram),
  },
];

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

/** Builds the CLI with only the module for command `word`, or with all commands if `word` matches none. */
export async function createProgram(word = ""): Promise<Command> {
  const program = new Command("tri").description("Trireme: a container orchestrator with the Kubernetes API");
  // Options meant for a container's command must not be parsed as options of `tri`.
  program.enablePositionalOptions();
  program.hook("preAction", (_, command) => beginCommand(commandPath(command)));
  const matching = FAMILIES.filter(({ names }) => names.includes(word));
  const commands = await Promise.all((matching.length > 0 ? matching : FAMILIES).map(({ load }) => load()));
  return assemble(program, commands.flat());
}
