import { once } from "node:events";
import { constants } from "node:os";
import { type Deployment, PODS, type Pod, SERVICES, type Service } from "@trireme/api";
import { DEPENDS_ON, exclusiveVolumes, isDatabaseImage, startsDatabase } from "@trireme/extensions";
import { Command, Option } from "commander";
import { ignoreNotFound } from "../../access/access.ts";
import { deadlineAfter } from "../../access/duration.ts";
import { cliError } from "../../errors/problem.ts";
import {
  type OutputOptions,
  formatObjects,
  isTable,
  outputOption,
  printLine,
  printNote,
} from "../../objects/output.ts";
import { nameOf, resolveOne } from "../../objects/resolve.ts";
import type { Scope } from "../../objects/scope.ts";
import type { Interaction } from "../../pods/exec.ts";
import { attachToNew, oneOffPod } from "../../pods/run.ts";
import { count } from "../options/cluster-option.ts";
import {
  type ProcessOptions,
  commandLineOf,
  interactionOf,
  variablesOf,
  withProcess,
} from "../options/container-options.ts";
import { type ScopeOptions, inScope, withScope } from "../options/scope-options.ts";

const HELP = `
Examples:
  tri run --rm api npm run migrate           as in compose: a copy of an application's pod
  tri run test --rm -it --image busybox sh   as in kubectl: a pod with this name and image`;

const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

interface RunOptions extends ScopeOptions, ProcessOptions, OutputOptions {
  readonly image?: string;
  readonly rm?: boolean;
  readonly attach?: boolean;
  readonly detach?: boolean;
  readonly restart?: string;
  readonly command?: boolean;
  readonly entrypoint?: string;
  readonly labels?: string;
  readonly port?: number;
  readonly deps: boolean;
  readonly quiet?: boolean;
  readonly dryRun?: true | string;
  readonly podRunningTimeout: string;
}

export function runCommand(): Command {
  const command = new Command("run")
    .description("run a command in a new pod")
    .argument("<name>", "an application, or with --image the name of the pod")
    .argument("[command...]", "arguments for the image's entrypoint")
    .option("--image <image>", "image of the pod")
    .option("--rm", "wait for the command, then delete the pod")
    .option("--attach", "wait for the command and print its output (default without --image)")
    .option("-d, --detach", "do not wait for the command")
    .addOption(
      new Option("--restart <policy>", "default: Always for a detached --image, otherwise Never").choices([
        "Always",
        "OnFailure",
        "Never",
      ]),
    )
    .option("--command", "the command replaces the image's entrypoint")
    .option("--entrypoint <program>", "replace the image's entrypoint")
    .option("-l, --labels <labels>", "labels of the pod, e.g. a=1,b=2")
    .option("--port <port>", "port that the container listens on", count(1))
    .option("--no-deps", "do not wait for the services in depends_on")
    .option("-q, --quiet", "do not report the deletion of the pod")
    .option("--pod-running-timeout <duration>", "maximum time for the pod to start", "5m")
    .addOption(new Option("--dry-run [mode]", "do not create the pod").choices(["none", "client"]))
    .addOption(outputOption())
    .addHelpText("after", HELP);
  return withScope(withProcess(command)).action((name: string, words: string[]) => {
    // The arguments of an entrypoint may start with an option, as in `--entrypoint sh web -c ls`.
    const isVerbatim = command.getOptionValue("entrypoint") !== undefined && !words.includes("--");
    const line = isVerbatim ? words : commandLineOf(command, words).line;
    const options = command.opts<RunOptions>();
    if (options.rm && options.detach) throw cliError("usage", "--rm cannot be combined with --detach");
    return inScope(options, (scope) => run(scope, name, line, options));
  });
}

async function run(scope: Scope, name: string, line: string[], options: RunOptions): Promise<void> {
  const { image, detach, output, dryRun = "none" } = options;
  const interaction = interactionOf(options, image === undefined && !detach);
  const isAttached = !detach && (interaction.stdin || options.attach || options.rm);
  const deadline = deadlineAfter(options.podRunningTimeout);
  const pod: Pod =
    image === undefined
      ? await copyOf(scope, name, options.entrypoint || line[0], options.rm === true)
      : {
          metadata: { name, labels: { run: name } },
          spec: { containers: [{ name: name.replaceAll(".", "-"), image }] },
        };
  pod.spec.restartPolicy = options.restart ?? (isAttached || image === undefined ? "Never" : "Always");
  applyOptions(pod, line, options, interaction);
  const pods = scope.client.resource<Pod>(PODS, pod.metadata.namespace ?? scope.namespace);
  const manifest = { apiVersion: "v1", kind: "Pod", ...pod };
  const target = { resource: PODS, object: dryRun === "none" ? await pods.create(manifest) : manifest };
  if (!isAttached || dryRun !== "none") {
    if (isTable(output)) printLine(`${nameOf(target)} created${dryRun === "none" ? "" : " (dry run)"}`);
    else process.stdout.write(formatObjects([target], output, true));
    return;
  }
  const { name: created, uid = "" } = target.object.metadata;
  const interrupted = SIGNALS.map(async (signal) => {
    await once(process, signal);
    if (!options.rm) printNote(`pod "${created}" keeps running`);
    return 128 + constants.signals[signal];
  });
  try {
    process.exitCode = await Promise.race([attachToNew(scope.client, target, interaction, deadline), ...interrupted]);
  } finally {
    if (options.rm) await ignoreNotFound(pods.delete(created, { preconditions: { uid } }));
    if (options.rm && !options.quiet) printNote(`pod "${created}" deleted`);
  }
}

async function copyOf(scope: Scope, name: string, program: string | undefined, isTemporary: boolean): Promise<Pod> {
  const target = await resolveOne(scope, [name]);
  const { replicas, template } = (target.object as Partial<Deployment>).spec ?? {};
  const isDatabase = template?.spec?.containers.some(({ image }) => isDatabaseImage(image));
  // A server that outlasts this command would still run when the service starts again.
  const isAlone = replicas === 0 && isTemporary;
  if (isDatabase && startsDatabase(program) && !isAlone && exclusiveVolumes(target.object).length > 0) {
    throw cliError("conflict", `this could leave a second server on the volume of ${name}, which corrupts it`, {
      fix: `name another program, or run \`tri stop ${name}\` first and add --rm`,
    });
  }
  return oneOffPod(
    target,
    (await scope.client.resource<Service>(SERVICES, target.object.metadata.namespace).list()).items,
  );
}

function applyOptions({ metadata, spec }: Pod, line: string[], options: RunOptions, { stdin, tty }: Interaction): void {
  const container = Object.assign(spec.containers[0]!, { stdin, stdinOnce: stdin, tty });
  // Kubernetes expands $(NAME) and $$ in commands and variables; compose does not.
  const escape = (text: string): string => (options.image === undefined ? text.split("$").join("$$") : text);
  const words = [...(options.entrypoint ? [options.entrypoint] : []), ...line].map(escape);
  if (options.command || options.entrypoint !== undefined)
    Object.assign(container, { command: words, args: undefined });
  else if (words.length > 0) container.args = words;
  for (const { name, value } of variablesOf(options)) {
    container.env = [...(container.env ?? []).filter((old) => old.name !== name), { name, value: escape(value) }];
  }
  if (options.workdir !== undefined) container.workingDir = options.workdir;
  if (options.port !== undefined) container.ports = [{ containerPort: options.port }];
  for (const label of options.labels?.split(",") ?? []) {
    const [key = "", value = ""] = label.split(/=(.*)/);
    metadata.labels = { ...metadata.labels, [key]: value };
  }
  if (!options.deps) delete metadata.annotations?.[DEPENDS_ON];
}
