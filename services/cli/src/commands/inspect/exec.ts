import { Command } from "commander";
import { EXEC_USER } from "@trireme/contracts";
import { resolveOne } from "../../kubectl/objects/resolve.ts";
import { type ContainerOptions, chooseContainer } from "../../kubectl/pods/containers.ts";
import { exec, standardStreams } from "../../kubectl/pods/exec.ts";
import {
  type ProcessOptions,
  commandLineOf,
  interactionOf,
  variablesOf,
  withContainer,
  withProcess,
} from "../options/container-options.ts";
import { type ScopeOptions, inScope, withScope } from "../options/scope-options.ts";
import { collect } from "../options/cluster-option.ts";
import { readProject } from "../../shared/compose/read.ts";

const HELP = `
Examples:
  tri exec db psql -U app          as in compose: input and terminal are connected
  tri exec -it deploy/web -- sh    as in kubectl: with "--", only -i and -t connect them`;

const DETACH = 'command -v "$0" >/dev/null || exec "$0"; "$0" "$@" </dev/null >/dev/null 2>&1 &';

export function execCommand(): Command {
  const command = new Command("exec")
    .description("run a command in a running container")
    .argument("<name>", "service, pod or KIND/NAME")
    .argument("<command...>", "the command and its arguments")
    .option("-d, --detach", "run the command in the background")
    .option("-f, --file <file>", "compose file or folder of the project; repeatable", collect)
    .addHelpText("after", HELP);
  return withScope(withContainer(withProcess(command))).action(async (name: string, words: string[]) => {
    const { line, hasSeparator } = commandLineOf(command, words);
    if (line.length === 0) command.error("error: missing required argument 'command'");
    const options = command.opts<
      ScopeOptions & ContainerOptions & ProcessOptions & { detach?: true; file?: string[] }
    >();
    // The API has no parameters for the environment and the working directory.
    if (options.detach) line.unshift("sh", "-c", DETACH);
    if (options.env !== undefined) line.unshift("env", ...variablesOf(options).map((it) => `${it.name}=${it.value}`));
    if (options.workdir !== undefined) line.unshift("sh", "-c", 'cd "$0" && exec "$@"', options.workdir);
    if (options.user !== undefined) line.unshift(EXEC_USER + options.user);
    const namespace = options.namespace ?? (options.file && readProject(options.file, { secrets: "unknown" }).name);
    process.exitCode = await inScope({ ...options, namespace }, async (scope) => {
      const ref = await chooseContainer(scope.client, await resolveOne(scope, [name]), options);
      return exec(
        scope.client,
        ref,
        line,
        standardStreams(options.detach ? { stdin: false, tty: false } : interactionOf(options, !hasSeparator)),
      );
    });
  });
}
