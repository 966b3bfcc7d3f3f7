import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { constants } from "node:os";
import {
  NETWORKPOLICIES,
  PERSISTENTVOLUMECLAIMS,
  PODS,
  type PersistentVolumeClaim,
  type Pod,
  SERVICES,
  podTemplateOf,
} from "@trireme/api";
import { hasCode } from "@trireme/base";
import { DEPENDS_ON, DIRECT_STREAMS, ONE_OFF, isDatabaseImage, startsDatabase } from "@trireme/contracts";
import { listMembers, readOneOffProblems } from "@trireme/release";
import { Command, Option } from "commander";
import { oneOffPod, otherWriter, convertPorts, publishedFor, parseEnvFile } from "@trireme/compose";
import { type Access, ignoreNotFound } from "../../shared/access/access.ts";
import { deadlineAfter, parseDuration } from "../../shared/access/duration.ts";
import { EXIT } from "../../shared/errors/exit-codes.ts";
import { SIGNALS, surviveLostOutput } from "../../shared/interrupt.ts";
import { cliError } from "../../shared/errors/problem.ts";
import {
  type OutputOptions,
  formatObjects,
  isTable,
  outputOption,
  printLine,
  printNote,
  printingNotes,
} from "../../kubectl/objects/output.ts";
import { type Target, listWorkloads, nameOf, resolveOne } from "../../kubectl/objects/resolve.ts";
import { createScope } from "../../kubectl/objects/scope.ts";
import type { Interaction } from "../../kubectl/pods/exec.ts";
import { addMount, attachToNew, setUser } from "../../kubectl/pods/run.ts";
import { collect, count } from "../options/cluster-option.ts";
import {
  type ProcessOptions,
  commandLineOf,
  interactionOf,
  variablesOf,
  withProcess,
} from "../options/container-options.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";
import { findMachine } from "../../projects/project/storage.ts";
import { withClient } from "../options/access-options.ts";
import { type OneOff, type ServiceOptions, planOneOff, rejectJoined } from "./run-service.ts";
import { checkSharedFolder } from "../../projects/project/mounts.ts";
import { defaultContainer } from "../../kubectl/pods/containers.ts";
import { withCliErrors } from "../../shared/compose/read.ts";
import { conversionTarget } from "../../lab/local/api.ts";
import { checkPorts } from "../../projects/project/ports.ts";
import { rejectProblems } from "../../projects/project/release.ts";

const HELP = `
Without a terminal, input and output pass unchanged, so you can pipe a dump. Only a detached
command writes a log.

Examples:
  tri run --rm api npm run migrate           as in compose: a service as its file has it now
  tri run test --rm -it --image busybox sh   as in kubectl: a pod with this name and image`;

interface RunOptions extends ScopeOptions, ServiceOptions, ProcessOptions, OutputOptions {
  readonly capAdd?: string[];
  readonly capDrop?: string[];
  readonly envFromFile?: string[];
  readonly label?: string[];
  readonly publish?: string[];
  readonly servicePorts?: boolean;
  readonly useAliases?: boolean;
  readonly volume?: string[];
  readonly name?: string;
  readonly image?: string;
  readonly rm?: boolean;
  readonly attach?: boolean;
  readonly detach?: boolean;
  readonly restart?: string;
  readonly command?: boolean;
  readonly entrypoint?: string;
  readonly labels?: string[];
  readonly port?: number;
  readonly deps: boolean;
  readonly quiet?: boolean;
  readonly dryRun?: true | string;
  readonly podRunningTimeout: string;
}

export function runCommand(): Command {
  const command = new Command("run")
    .description("run a command in a new pod")
    .argument("<name>", "a service, or with --image the name of the pod")
    .argument("[command...]", "arguments for the image's entrypoint")
    .option("--image <image>", "image of the pod")
    .option("-f, --file <file>", "compose file or folder of the service; repeatable", collect)
    .option("--profile <name>", "also use the services of this compose profile; repeatable", collect)
    .option("--env-file <file>", "read variables from this file instead of .env; repeatable", collect)
    .option("--build", "build the image of a service with a build key (default)")
    .option("--no-build", "use the image that was last built or pushed")
    .option("--name <name>", "name of the pod of a service")
    .addOption(new Option("--pull <policy>", "when to ask the registry").choices(["always", "missing", "never"]))
    .option("--cap-add <name>", "add a capability; repeatable", collect)
    .option("--cap-drop <name>", "drop a capability; repeatable", collect)
    .option("--env-from-file <file>", "set the variables of this file; repeatable", collect)
    .option("-p, --publish <port>", "publish a port, e.g. 8080:80; repeatable", collect)
    .option("-P, --service-ports", "publish the ports of the service")
    .option("--use-aliases", "also receive the traffic of the deployed service")
    .option("-v, --volume <source:path[:ro]>", "also mount a volume, or a path of this machine; repeatable", collect)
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
    .option("-l, --labels <labels>", "labels of the pod, e.g. a=1,b=2", collect)
    .addOption(new Option("--label <label>").argParser(collect).hideHelp())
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
    if (options.rm && options.detach)
      throw cliError("usage", "--rm cannot be combined with --detach", {
        fix: "omit --rm, and later run `tri delete pod NAME`",
      });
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
  const workload = service?.target ?? (image === undefined ? await resolveOne(scope, [name]) : undefined);
  const pod: Pod = workload
    ? copyOf(workload)
    : {
        metadata: { name, labels: { run: name } },
        spec: { containers: [{ name: name.replaceAll(".", "-"), image: image! }] },
      };
  pod.spec.restartPolicy = options.restart ?? (isAttached || image === undefined ? "Never" : "Always");
  applyOptions(pod, line, options, interaction);
  if (isAttached && dryRun === "none")
    pod.metadata.annotations = { ...pod.metadata.annotations, [DIRECT_STREAMS]: pod.spec.containers[0]!.name };
  if (options.user !== undefined) setUser(pod, options.user);
  const namespace = pod.metadata.namespace ?? scope.namespace ?? access.namespace;
  await addVolumes(access, namespace, pod, { ...options, program: options.entrypoint || line[0] }, service);
  if (workload && dryRun === "none")
    rejectProblems(await readOneOffProblems(scope.client, namespace, await listMembers(scope.client, namespace), pod));
  const published = await planPorts(access, namespace, pod, options, service);
  const pods = scope.client.resource<Pod>(PODS, namespace);
  const manifest = { apiVersion: "v1", kind: "Pod", ...pod };
  const create = (): Promise<Pod> => service?.create(manifest, (one) => pods.create(one)) ?? pods.create(manifest);
  const target = { resource: PODS, object: dryRun === "none" ? await printingNotes(create) : manifest };
  const { name: created, uid = "" } = target.object.metadata;
  for (const { object, resource } of dryRun === "none" ? published : []) {
    const metadata = { ...object.metadata, ownerReferences: [{ apiVersion: "v1", kind: "Pod", name: created, uid }] };
    await scope.client.resource(resource, namespace).create({ ...object, metadata });
  }
  const deadline = deadlineAfter(options.podRunningTimeout);
  if (!isAttached || dryRun !== "none") {
    if (isTable(output)) printLine(`${nameOf(target)} created${dryRun === "none" ? "" : " (dry run)"}`);
    else process.stdout.write(formatObjects([target], output, true));
    return;
  }
  const interrupted = SIGNALS.map(async (signal) => {
    await once(process, signal);
    if (!options.rm) printNote(`pod "${created}" keeps running`);
    return 128 + constants.signals[signal];
  });
  // The default listener exits at once, which would leave the pod. The failed write is thrown instead.
  surviveLostOutput();
  try {
    process.exitCode = await Promise.race([attachToNew(scope.client, target, interaction, deadline), ...interrupted]);
  } catch (thrown) {
    if (!hasCode(thrown, "EPIPE")) throw thrown;
    process.exitCode = EXIT.brokenPipe;
  } finally {
    // An ended pod must not hold its ports.
    for (const { object, resource } of published)
      await ignoreNotFound(scope.client.resource(resource, namespace).delete(object.metadata.name));
    if (options.rm) await ignoreNotFound(pods.delete(created, { preconditions: { uid } }));
    if (options.rm && !options.quiet) printNote(`pod "${created}" deleted`);
  }
}

function copyOf(target: Target): Pod {
  rejectJoined(target.object.metadata.name, target.owner?.object.metadata.name);
  const template = podTemplateOf(target.object);
  if (template?.spec === undefined)
    throw cliError("usage", `${nameOf(target)} has no pod template`, { fix: "name a service, or add --image" });
  return oneOffPod(target.object, defaultContainer(template));
}

/** Adds the mounts of `--volume`. Throws if the pod would then be a second server on the data of a database. */
async function addVolumes(
  access: Access,
  namespace: string,
  pod: Pod,
  { program, rm = false, volume = [] }: RunOptions & { readonly program: string | undefined },
  service: OneOff | undefined,
): Promise<void> {
  const isServer = isDatabaseImage(pod.spec.containers[0]!.image) && startsDatabase(program);
  if (!isServer && volume.length === 0) return;
  const { items: claims } = await access.client
    .resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace)
    .list();
  const machine = await findMachine(access);
  for (const mount of volume) checkSharedFolder(access, addMount(pod, mount, machine, claims));
  if (!isServer) return;
  const workloads = [
    ...(await listWorkloads(createScope(access, { namespace }))),
    ...(service && !rm ? [service.target] : []),
  ];
  const { items } = await access.client.resource<Pod>(PODS, namespace).list();
  const other = otherWriter(pod, [...workloads.map(({ object }) => object), ...items], claims, rm);
  if (other === undefined) return;
  const { name } = other.metadata;
  throw cliError("conflict", `this could leave a second server on the volume of ${name}, which corrupts it`, {
    fix:
      other.kind === "Pod"
        ? "wait until that pod has ended"
        : `name another program, or run \`tri stop ${name}\` first and add --rm`,
  });
}

/** Returns the objects for `--publish` and `--service-ports`. Throws if a port is in use. */
async function planPorts(
  access: Access,
  namespace: string,
  pod: Pod,
  { publish, servicePorts }: RunOptions,
  service: OneOff | undefined,
) {
  if (!publish && !servicePorts) return [];
  if (servicePorts && (publish || !service))
    throw cliError("usage", "--service-ports needs the compose file, and cannot be combined with --publish");
  if (servicePorts && service?.isStopped) {
    // A stopped service keeps its ports, so the pod receives their traffic in its place.
    delete pod.spec.readinessGates;
    return [];
  }
  const id = randomUUID().slice(0, 8);
  const { name } = pod.spec.containers[0]!;
  pod.metadata.labels = { ...pod.metadata.labels, [ONE_OFF]: id };
  const all = publish ? withCliErrors(() => convertPorts(name, publish, conversionTarget(access))) : service!.objects;
  const manifests = publishedFor(id, namespace, name, all).map((object) => ({
    object,
    resource: object.kind === "Service" ? SERVICES : NETWORKPOLICIES,
    place: name,
  }));
  await checkPorts(
    access,
    manifests.map((manifest) => ({ manifest, result: "created", after: manifest.object })),
    true,
  );
  return manifests;
}

function applyOptions({ metadata, spec }: Pod, line: string[], options: RunOptions, { stdin, tty }: Interaction): void {
  const container = Object.assign(spec.containers[0]!, { stdin, stdinOnce: stdin, tty });
  // Kubernetes expands $(NAME) and $$ in commands and variables; compose does not.
  const escape = (text: string): string => (options.image === undefined ? text.split("$").join("$$") : text);
  const words = [...(options.entrypoint ? [options.entrypoint] : []), ...line].map(escape);
  if (options.command || options.entrypoint !== undefined)
    Object.assign(container, { command: words, args: undefined });
  else if (words.length > 0) container.args = words;
  const outer = { lookup: (name: string) => process.env[name], unset: new Map() };
  const fromFiles = (options.envFromFile ?? []).flatMap((file) => [
    ...withCliErrors(() => parseEnvFile(file, readFileSync(file, "utf8"), outer)),
  ]);
  for (const { name, value } of [
    ...fromFiles.map(([key, text]) => ({ name: key, value: text })),
    ...variablesOf(options),
  ]) {
    container.env = [...(container.env ?? []).filter((old) => old.name !== name), { name, value: escape(value) }];
  }
  for (const [key, other, given] of [
    ["add", "drop", options.capAdd],
    ["drop", "add", options.capDrop],
  ] as const) {
    if (given === undefined) continue;
    const names = given.map((one) => one.toUpperCase().replace(/^CAP_/, ""));
    const lists = ((container.securityContext ??= {}).capabilities ??= {});
    lists[key] = [...(lists[key] ?? []), ...names];
    lists[other] = (lists[other] ?? []).filter((one) => !names.includes(one));
  }
  if (options.useAliases) delete spec.readinessGates;
  if (options.workdir !== undefined) container.workingDir = options.workdir;
  if (options.port !== undefined) container.ports = [{ containerPort: options.port }];
  for (const label of [...(options.labels?.join().split(",") ?? []), ...(options.label ?? [])]) {
    const [key = "", value = ""] = label.split(/=(.*)/);
    metadata.labels = { ...metadata.labels, [key]: value };
  }
  if (options.name !== undefined) metadata.name = options.name;
  if (!options.deps) delete metadata.annotations?.[DEPENDS_ON];
}
