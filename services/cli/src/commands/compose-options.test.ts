import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { CliError } from "../shared/errors/problem.ts";
import { canonicalArguments } from "./conventions.ts";
import { COMMAND_NAMES, createProgram } from "./program.ts";

/** The options of Compose 5.5. Those that end in `=` take a value. */
const GLOBAL = `--all-resources --ansi= --compatibility --dry-run --env-file= -f= --file= --parallel= --profile=
    --progress= --project-directory= -p= --project-name=`;
const OPTIONS = {
  build: `--build-arg= --builder= --check -m= --memory= --no-cache --print --provenance= --pull --push -q
    --quiet --sbom= --ssh= --with-dependencies`,
  config: `--environment --format= --hash= --images --lock-image-digests --models --networks --no-consistency
    --no-env-resolution --no-interpolate --no-normalize --no-path-resolution -o= --output= --profiles -q
    --quiet --resolve-image-digests --services --variables --volumes`,
  cp: `--all -a --archive -L --follow-link --index=`,
  down: `--remove-orphans --rmi= -t= --timeout= -v --volumes`,
  events: `--json --since= --until=`,
  exec: `-d --detach -e= --env= --index= -T --no-tty --privileged -u= --user= -w= --workdir=`,
  logs: `-f --follow --index= --no-color --no-log-prefix --since= -n= --tail= -t --timestamps --until=`,
  ps: `-a --all --filter= --format= --no-trunc --orphans -q --quiet --services --status=`,
  pull: `--ignore-buildable --ignore-pull-failures --include-deps --policy= -q --quiet`,
  restart: `--no-deps -t= --timeout=`,
  run: `--build --cap-add= --cap-drop= -d --detach --entrypoint= -e= --env= --env-from-file= -i
    --interactive -l= --label= --name= --no-deps -T --no-tty -p= --publish= --pull= -q --quiet
    --quiet-build --quiet-pull --remove-orphans --rm -P --service-ports --use-aliases -u= --user= -v=
    --volume= -w= --workdir=`,
  scale: `--no-deps`,
  start: `--wait --wait-timeout=`,
  stop: `-t= --timeout=`,
  top: ``,
  up: `--abort-on-container-exit --abort-on-container-failure --always-recreate-deps --attach=
    --attach-dependencies --build -d --detach --exit-code-from= --force-recreate --menu --no-attach=
    --no-build --no-color --no-deps --no-log-prefix --no-recreate --no-start --pull= --quiet-build
    --quiet-pull --remove-orphans -V --renew-anon-volumes --scale= -t= --timeout= --timestamps --wait
    --wait-timeout= -w --watch -y --yes`,
  watch: `--no-up --prune --quiet`,
};
const VALUES: Record<string, string> = {
  "--format": "json",
  "--progress": "auto",
  "--pull": "always",
  "--since": "1h",
  "--until": "1h",
};

const usagesOf = (list: string): string[] =>
  (list.match(/\S+/g) ?? []).map((word) => word.replace(/(.*)=/, (_, flag: string) => `${flag} ${VALUES[flag] ?? 5}`));

/** Returns the options of a command line, or the fix with which it is rejected. */
async function parse(line: string): Promise<object | string | undefined> {
  const [name = "", ...args] = canonicalArguments(line.split(" "), COMMAND_NAMES);
  const command = (await createProgram([name])).commands.find((one) => one.name() === name)!;
  try {
    expect(command.parseOptions(args), line).toEqual({ operands: [], unknown: [] });
    return command.opts();
  } catch (thrown) {
    if (!(thrown instanceof CliError)) throw thrown;
    expect(thrown.problems[0]!.message, line).toContain("of docker compose is not supported");
    return thrown.problems[0]!.fix;
  }
}

// Some options set these variables.
beforeEach(() => {
  for (const name of ["COMPOSE_ENV_FILES", "COMPOSE_FILE", "NO_COLOR", "TRIREME_PROGRESS"]) vi.stubEnv(name, "");
});
afterEach(() => vi.unstubAllEnvs());

it.each(Object.entries(OPTIONS))("%s accepts each option of compose, or rejects it with a fix", async (name, own) => {
  for (const usage of usagesOf(own)) expect(await parse(`${name} ${usage}`)).toBeTruthy();
  for (const usage of usagesOf(GLOBAL)) expect(await parse(`${usage} ${name}`)).toBeTruthy();
});

it.each([
  ["up --wait-timeout 90", { timeout: 90_000 }],
  ["up --timeout 90s", { timeout: 90_000 }],
  ["up -dV --force-recreate", { renewAnonVolumes: true, forceRecreate: true }],
  ["--dry-run up", { dryRun: true }],
  ["logs -p 100", { namespace: "100" }],
])("%s sets %j", async (line, options) => {
  expect(await parse(line)).toMatchObject(options);
});

it.each([
  ["stop --timeout 30", "stop_grace_period"],
  ["logs -n 100", "--tail"],
  ["--dry-run down -v", "tri plan"],
  ["run --dry-run web", "--dry-run=client"],
  ["up --exit-code-from tests", "tri run"],
])("%s advises %s", async (line, fix) => {
  expect(await parse(line)).toContain(fix);
});
