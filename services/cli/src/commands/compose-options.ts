/** The options of docker compose that the commands of the same name do not declare. No help lists them. */
import { type Command, Option } from "commander";
import { parseDuration } from "../shared/access/duration.ts";
import { cliError } from "../shared/errors/problem.ts";

/** The fix with which an option is rejected, or its effect. */
type Rule = string | ((command: Command, value: string) => void);
type Rules = Readonly<Record<string, Rule>>;

/** The option requests what the command does anyway. */
const DEFAULT: Rule = () => {};
const NO_COLOUR: Rule = () => {
  process.env.NO_COLOR = "1";
};
const WAIT_TIMEOUT: Rule = (command, seconds) => command.setOptionValue("timeout", parseDuration(`${seconds}s`));

const GRACE = "set `stop_grace_period` in the compose file, and run `tri up`";
const TASK = "use `tri run --rm SERVICE`, which starts its dependencies and returns its exit code, and then `tri down`";
const LOGS = "omit it, and then run `tri logs -f [--timestamps] [SERVICE...]`";
const BUILDER = "build with `docker compose build`, then run `tri image push IMAGE` and `tri up --no-build`";
const STATES = "omit it: `tri ps -a` shows each status, and `tri ps -a -o json` prints it for scripts";
const RESOLVED = "omit it to print the resolved project, or use `docker compose config`, which needs no Docker engine";
const DIGESTS = "omit it: `tri up` pins each tag to its digest, and `tri ps -o wide` shows the images";

const GLOBAL: Rules = {
  "--all-resources": "omit it: only the volumes and networks that a service uses are created",
  "--ansi <when>": (command, when) => when === "never" && NO_COLOUR(command, when),
  "--compatibility": "omit it: the key `deploy` always applies",
  "--dry-run": "only `up` and `run` have a dry run; `tri plan` shows what `up` would change, and `tri ps` what runs",
  "--parallel <count>": "omit it: each node limits its concurrent starts",
  // The commands without it act on the deployed services of all profiles.
  "--profile <name>": DEFAULT,
  "--project-directory <path>": "use `-f FOLDER`: paths are relative to the first compose file",
};

const UP: Rules = {
  "--abort-on-container-exit": TASK,
  "--abort-on-container-failure": TASK,
  "--always-recreate-deps": "use --force-recreate, and also name the dependencies",
  "--attach <service>": LOGS,
  "--attach-dependencies": LOGS,
  "--exit-code-from <service>": TASK,
  "--menu": "omit it, and use `tri ui`",
  "--no-attach <service>": DEFAULT,
  "--no-color": NO_COLOUR,
  "--no-log-prefix": DEFAULT,
  "--no-recreate": "use `tri start` for the deployed services, and `tri up --no-deps SERVICE...` for new ones",
  "--no-start": "`tri pull` and `tri build` prepare the images, and `tri volume import` fills a volume",
  "--quiet-build": DEFAULT,
  "--quiet-pull": DEFAULT,
  "--scale <service=count>": "set `scale` in the compose file, or run `tri scale SERVICE=COUNT` afterwards",
  "-t <seconds>": GRACE,
  "--timestamps": LOGS,
  "--wait-timeout <seconds>": WAIT_TIMEOUT,
  "-w, --watch": "use `tri watch`",
};

const RULES: Readonly<Record<string, Rules>> = {
  apply: UP,
  build: {
    "--builder <name>": BUILDER,
    "--check": "use `docker compose build --check`",
    "-m, --memory <bytes>": BUILDER,
    "--print": "use `tri config`, which prints each key `build`",
    "--provenance <value>": BUILDER,
    "--push": "omit it: the nodes always receive the images; for a registry, use `docker compose build --push`",
    "--sbom <value>": BUILDER,
    "--ssh <key>": BUILDER,
    "--with-dependencies": "also name the dependencies, or name no service to build all",
  },
  config: {
    "--environment": RESOLVED,
    "--hash <service>": "use `tri plan`, which shows the services that have changed",
    "--lock-image-digests": DIGESTS,
    "--models": RESOLVED,
    "--networks": RESOLVED,
    "--no-consistency": RESOLVED,
    "--no-env-resolution": RESOLVED,
    "--no-interpolate": RESOLVED,
    "--no-normalize": RESOLVED,
    "--no-path-resolution": RESOLVED,
    "-o, --output <file>": "use `tri config >FILE`",
    "--resolve-image-digests": DIGESTS,
    "--variables": RESOLVED,
  },
  cp: {
    "--all": "omit it, and copy to each pod of `tri run` by its name",
    "-a, --archive": "to keep the owners, pipe an archive through `tri exec -u root SERVICE tar ...`",
  },
  down: {
    "--rmi <type>": "omit it: nodes remove unused images when they need space, and `tri image rm` removes a pushed one",
    "-t, --timeout <seconds>": GRACE,
  },
  events: {
    "--json": "use `tri get events -o json`",
    "--until <time>": "omit it, and select the period with --since",
  },
  exec: { "--privileged": "use `-u root`, or `tri run --cap-add NAME SERVICE`" },
  logs: { "--index <number>": "name one of the pods that `tri ps SERVICE` lists" },
  ps: {
    "--filter <filter>": STATES,
    "--format <format>": "use `-o json`, `-o wide` or `-o jsonpath=TEMPLATE`, which print pods",
    "--no-trunc": DEFAULT,
    "--orphans": DEFAULT,
    "--status <status>": STATES,
  },
  pull: {
    "--ignore-buildable": DEFAULT,
    "--ignore-pull-failures": "name only the services whose images can be pulled",
    "--include-deps": "also name the dependencies, or name no service to pull all",
    "--policy <policy>": "omit it: `tri pull` always pulls, and `tri up` pulls the missing images",
  },
  restart: { "-t <seconds>": GRACE },
  run: {
    "--quiet-build": DEFAULT,
    "--quiet-pull": DEFAULT,
    "--remove-orphans": "omit it, and run `tri up --remove-orphans`",
  },
  scale: { "--no-deps": "use `tri scale SERVICE --replicas COUNT`, which starts no other service" },
  start: { "--wait-timeout <seconds>": WAIT_TIMEOUT },
  stop: { "-t <seconds>": GRACE },
  top: {},
  up: UP,
  watch: {
    "--prune": "omit it: nodes remove unused images when they need space",
    "--quiet": "omit it, or redirect the output",
  },
};

/** The options that have another meaning in compose, with the values that show that this meaning is intended. */
const HOMONYMS = [
  {
    commands: ["apply", "restart", "stop", "up"],
    flag: "--timeout",
    values: /^\d+$/,
    fix: `to limit how long this command waits, add a unit, as in 30s; to limit the shutdown, ${GRACE}`,
  },
  { commands: ["logs"], flag: "-n", values: /^(?:\d+|all)$/, fix: "use --tail, or -p for a project of this name" },
  { commands: ["apply", "run"], flag: "--dry-run", values: /^(?!client$|none$)/, fix: "use --dry-run=client" },
];

/** Adds the remaining options of compose to a top-level command. No-op if compose has no such command. */
export function addComposeOptions(command: Command): void {
  const name = command.name();
  if (!Object.hasOwn(RULES, name)) return;
  const find = (flag: string) => command.options.find(({ long, short }) => flag === long || flag === short);
  const reject = (usage: string, fix: string): never => {
    throw cliError("usage", `\`${usage}\` of docker compose is not supported`, { place: `tri ${name}`, fix });
  };
  for (const { fix, flag, values } of HOMONYMS.filter(({ commands }) => commands.includes(name))) {
    const option = find(flag)!;
    const { parseArg } = option;
    option.argParser((value, previous) =>
      values.test(value) ? reject(`${flag} ${value}`, fix) : parseArg!(value, previous),
    );
  }
  for (const [flags, rule] of Object.entries({ ...GLOBAL, ...RULES[name] })) {
    const option = new Option(flags).hideHelp();
    if (find(option.long ?? option.short!) !== undefined) continue;
    command
      .addOption(option)
      .on(`option:${option.name()}`, (value: string) =>
        typeof rule === "string" ? reject(flags, rule) : rule(command, value),
      );
  }
}
