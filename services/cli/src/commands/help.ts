import { Command } from "commander";
import { painter } from "../shared/colour.ts";
import { EXIT_MEANINGS } from "../shared/errors/exit-codes.ts";

/** The commands of `tri --help`. It loads none of them, so it has summaries of its own. */
export const FIRST_SCREEN: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "Deploy a project:": {
    up: "deploy the project of this folder",
    down: "remove the project, and keep its volumes",
    plan: "show what up would change",
    restart: "restart services",
    scale: "set the number of replicas of a service",
    rollback: "return to the previous revision",
    undo: "revert the last command",
  },
  "Inspect it:": {
    status: "show the health of the projects and machines",
    ps: "list services with their state and URLs",
    logs: "print the logs of services",
    exec: "run a command in a running container",
    run: "run a command in a new container",
    why: "explain why something does not work, and how to fix it",
    ui: "open the web interface",
  },
  "Keep its data:": {
    backup: "back up and restore projects",
    volume: "list, import, export and move volumes",
    secret: "store passwords for a compose file",
    login: "store the password of an image registry",
  },
  "Manage machines:": {
    cluster: "create, configure and upgrade a cluster",
    node: "drain, remove and recover nodes",
    local: "start and stop the local cluster, and simulate failures",
    doctor: "check this machine, and print fixes",
  },
};

/** The further sections of `tri help --all`. Commands that are not listed form a last section. */
const SECTIONS: Readonly<Record<string, readonly string[]>> = {
  "More for projects:": "stop start build pull config watch clone history diff top open cp port-forward".split(" "),
  "Work with others:": ["user", "notify"],
  "Manifests and Kubernetes objects:": "apply get describe delete events rollout trace compose image".split(" "),
  "On one machine:": ["server", "agent", "upgrade", "uninstall"],
  "Develop Trireme:": ["test", "bench", "dev"],
};

const HEADER = "Usage: tri COMMAND [options]\n\nTrireme runs compose projects on one machine or on several.";

const FOOTER = `Options of every command:
  --progress MODE   format of progress and errors on stderr: auto, tty, plain or json

Exit codes (exec and run return the code of the container's command):
${Object.entries(EXIT_MEANINGS)
  .map(([code, meaning]) => `  ${code.padEnd(4)} ${meaning}`)
  .join("\n")}

Environment:
  NO_COLOR        disables colour, which is used only on a terminal
  TRIREME_DEBUG   adds stack traces to errors`;

type Row = readonly [name: string, summary: string];

function format(sections: readonly (readonly [string, readonly Row[]])[], footer: string): string {
  const paint = painter(process.stdout);
  const width = Math.max(...sections.flatMap(([, rows]) => rows.map(([name]) => name.length)));
  const line = ([name, summary]: Row): string => `  ${paint("cyan", name.padEnd(width))}  ${summary}`;
  const blocks = sections
    .filter(([, rows]) => rows.length > 0)
    .map(([heading, rows]) => [paint("bold", heading), ...rows.map(line)].join("\n"));
  return `${[HEADER, ...blocks, footer].join("\n\n")}\n`;
}

const EVERYDAY = Object.entries(FIRST_SCREEN).map(([heading, rows]) => [heading, Object.entries(rows)] as const);

export function firstScreen(): string {
  return format(EVERYDAY, "`tri help COMMAND` shows the options of a command. `tri help --all` lists all commands.");
}

/** Returns the text of `tri help --all`. `program` must have all commands. */
export function fullHelp(program: Command): string {
  const placed = [...Object.values(FIRST_SCREEN).flatMap(Object.keys), ...Object.values(SECTIONS).flat()];
  const others = program.commands.map((one) => one.name()).filter((name) => !placed.includes(name));
  const rowsOf = (name: string): Row[] =>
    program.commands
      .filter((one) => one.name() === name && !name.startsWith("__"))
      .map((one) => [name, one.description()]);
  const further = Object.entries({ ...SECTIONS, "Other commands:": others });
  return format([...EVERYDAY, ...further.map(([heading, names]) => [heading, names.flatMap(rowsOf)] as const)], FOOTER);
}

/** `help --all`. `canonicalArguments` turns `help COMMAND` into `COMMAND --help`. */
export function helpCommand(createProgram: () => Promise<Command>): Command {
  return new Command("help")
    .description("show the help of a command")
    .argument("[command...]", "such as `up` or `cluster set`")
    .option("-a, --all", "list all commands")
    .action(async () => void process.stdout.write(fullHelp(await createProgram())));
}
