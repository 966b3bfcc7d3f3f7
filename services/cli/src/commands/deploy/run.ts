import { once } from "node:events";
import { constants } from "node:os";
import { type Deployment, PODS, type Pod, SERVICES, type Service } from "@trireme/api";
import { DEPENDS_ON, exclusiveVolumes, isDatabaseImage, startsDatabase } from "@trireme/extensions";
import { Command, Option } from "commander";
import { type Access, ignoreNotFound } from "../../access/access.ts";
import { deadlineAfter, parseDuration } from "../../access/duration.ts";
import { cliError } from "../../errors/problem.ts";
import {
  type OutputOptions,
  formatObjects,
  isTable,
  outputOption,
  printLine,
  printNote,
  printingNotes,
} from "../../objects/output.ts";
import { nameOf, resolveOne } from "../../objects/resolve.ts";
import { type Scope, createScope } from "../../objects/scope.ts";
import type { Interaction } from "../../pods/exec.ts";
import { addMount, attachToNew, oneOffPod, setUser } from "../../pods/run.ts";
import { collect, count } from "../options/cluster-option.ts";
import {
  type ProcessOptions,
  commandLineOf,
  interactionOf,
  variablesOf,
  withProcess,
} from "../options/container-options.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";
import { findMachine } from "../../project/storage.ts";
import { withClient } from "../options/access-options.ts";
import { type OneOff, type ServiceOptions, planOneOff } from "./run-service.ts";
import { checkSharedFolder } from "../../project/mounts.ts";

const HELP = `
Examples:
  tri run --rm api npm run migrate           as in compose: a service as its file has it now
  tri run test --rm -it --image busybox sh   as in kubectl: a pod with this name and image`;

const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

interface RunOptions extends ScopeOptions, ServiceOptions, ProcessOptions, OutputOptions {
  readonly user?: string;
  readonly volume?: string[];
  readonly name?: string;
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
    .option("-f, --file <file>", "compose file or folder of the service; repeatable", collect)
    .option("--profile <name>", "also use the services of this compose profile; repeatable", collect)
    .option("--env-file <file>", "read variables from this file instead of .env; repeatable", collect)
    .option("--build", "build the image of a service with a build key (default)")
    .option("--no-build", "use the image that was last built or pushed")
    .option("--name <name>", "name of the pod of a service")
    .option("-u, --user <user[:gid]>", "run as this user")
    .option("-v, --volume <source:path[:ro]>", "also mount a claim, or a path of this machine; repeatable", collect)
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
    .option("--no-deps", "neither start nor wait for the services in depends_on")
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
    return withClient(options, (access) => run(access, name, line, options));
  });
}

async function run(access: Access, name: string, line: string[], options: RunOptions): Promise<void> {
  const scope = createScope(access, options);
  const { image, detach, output, dryRun = "none" } = options;
  const interaction = interactionOf(options, image === undefined && !detach);
  const isAttached = !detach && (interaction.stdin || options.attach || options.rm);
  // Rejects a mistyped duration before anything is created.
  parseDuration(options.podRunningTimeout);
  const service =
    image === undefined
      ? await printingNotes(() => planOneOff(access, name, { ...options, dryRun: dryRun !== "none" }))
      : undefined;
  const pod: Pod =
    image === undefined
      ? await copyOf(
          scope,
          service ?? (await deployed(scope, name)),
          options.entrypoint || line[0],
          options.rm === true,
        )
      : {
          metadata: { name, labels: { run: name } },
          spec: { containers: [{ name: name.replaceAll(".", "-"), image }] },
        };
  pod.spec.restartPolicy = options.restart ?? (isAttached || image === undefined ? "Never" : "Always");
  applyOptions(pod, line, options, interaction);
  if (options.user !== undefined) setUser(pod, options.user);
  for (const mount of options.volume ?? []) checkSharedFolder(access, addMount(pod, mount, await findMachine(access)));
  const pods = scope.client.resource<Pod>(PODS, pod.metadata.namespace ?? scope.namespace);
  const manifest = { apiVersion: "v1", kind: "Pod", ...pod };
  const create = (): Promise<Pod> => service?.create(manifest, (one) => pods.create(one)) ?? pods.create(manifest);
  const target = { resource: PODS, object: dryRun === "none" ? await printingNotes(create) : manifest };
  const deadline = deadlineAfter(options.podRunningTimeout);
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

async function deployed(scope: Scope, name: string): Promise<Pick<OneOff, "live" | "target">> {
  const target = await resolveOne(scope, [name]);
  return { target, live: target.object };
}

async function copyOf(
  scope: Scope,
  { live, target }: Pick<OneOff, "live" | "target">,
  program: string | undefined,
  isTemporary: boolean,
): Promise<Pod> {
  const { name } = target.object.metadata;
  const { template } = (target.object as Partial<Deployment>).spec ?? {};
  const replicas = live === undefined ? 0 : (live as Partial<Deployment>).spec?.replicas;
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
  if (options.name !== undefined) metadata.name = options.name;
  if (!options.deps) delete metadata.annotations?.[DEPENDS_ON];
}
