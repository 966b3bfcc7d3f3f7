import { STOP_SIGNAL } from "@trireme/api";
import { BACKUP_HOOKS, commandWithUsers } from "@trireme/contracts";
import { splitWords } from "../load/short-syntax.ts";
import { signalNumber } from "../load/signals.ts";
import { dnsLabel } from "../names.ts";
import type { Value } from "../value.ts";
import { type Context, type Service, annotationsOf, assign, quantityOf } from "./context.ts";
import { literal, variablesOf } from "./environment.ts";

/** Docker's defaults. */
const STOP_GRACE_SECONDS = 10;
const CPU_PERIOD_MICROSECONDS = 100_000;

const SIGTERM = 15;

/** Converts the keys that describe the process of a container. */
export function convertContainer(context: Context, service: Service): void {
  const { container, note, pod, source } = service;
  const [entrypoint, command] = ["entrypoint", "command"].map((key) => wordsOf(service, key)?.map(literal));
  // Kubernetes treats an empty list like a missing one, so the command takes the place of an empty entrypoint.
  assign(container, entrypoint?.length === 0 ? { command } : { command: entrypoint, args: command });
  if (!container.command && !container.args && (entrypoint ?? command)) {
    note(
      entrypoint ? "entrypoint" : "command",
      "ignored",
      "an empty value cannot replace that of the image; name the program",
    );
  }
  assign(container, {
    workingDir: source.given("working_dir")?.text,
    stdin: source.isTrue("stdin_open") || undefined,
    tty: source.isTrue("tty") || undefined,
  });
  const grace = source.given("stop_grace_period")?.seconds() ?? STOP_GRACE_SECONDS;
  pod.spec.terminationGracePeriodSeconds = Math.max(grace, Number(pod.spec.terminationGracePeriodSeconds ?? 0));
  Object.assign(pod.annotations, annotationsOf(service, "labels"), annotationsOf(service, "annotations"));
  convertRuntime(service);
  convertResources(service);
  convertHooks(context, service);
  convertBackupCommands(service);
}

function convertBackupCommands({ container, pod, source }: Service): void {
  for (const [key, annotation] of [
    ["before", BACKUP_HOOKS.pre],
    ["after", BACKUP_HOOKS.post],
    ["check", BACKUP_HOOKS.check],
  ] as const) {
    const command = source.given(`x-trireme.backup.${key}`);
    if (command === undefined) continue;
    const owner = (pod.annotations[BACKUP_HOOKS.container] ??= container.name);
    if (owner !== container.name)
      command.fail(`${owner} has the backup commands of this pod`, "move the command there");
    pod.annotations[annotation] = command.type === "list" ? JSON.stringify(splitWords(command).words) : command.text;
  }
}

function wordsOf({ note, source }: Service, key: string, value = source.get(key)): string[] | undefined {
  if (value === undefined) return undefined;
  const { dropped, words } = splitWords(value);
  if (dropped !== "") note(key, "adapted", `truncated at "${dropped[0]}", as in compose; use sh -c to run a shell`);
  return words;
}

function convertRuntime({ note, pod, source }: Service): void {
  const runtime = source.given("runtime")?.text;
  if (runtime === undefined) return;
  if (runtime === "runc") return note("runtime", "honoured", "the default runtime");
  pod.spec.runtimeClassName = dnsLabel(runtime.replace(/^io\.containerd\.(.+)\.v\d+$/, "$1"));
  note("runtime", "adapted", `the cluster needs the RuntimeClass ${pod.spec.runtimeClassName}`);
}

function convertResources({ container, source }: Service): void {
  const find = (key: string, legacy = key): Value | undefined =>
    source.given(`deploy.resources.${key}`) ?? source.given(legacy);
  const amounts = (cores = 0, memory?: Value): Record<string, string> => ({
    ...(cores > 0 && { cpu: Number.isInteger(cores) ? String(cores) : `${Math.max(1, Math.round(cores * 1000))}m` }),
    ...(memory && memory.text !== "-1" && memory.bytes() > 0 && { memory: quantityOf(memory) }),
  });
  const quota =
    (source.given("cpu_quota")?.integer(-1) ?? 0) / (source.given("cpu_period")?.integer() || CPU_PERIOD_MICROSECONDS);
  const limits = amounts(find("limits.cpus", "cpus")?.number() ?? quota, find("limits.memory", "mem_limit"));
  const requests = amounts(find("reservations.cpus")?.number(), find("reservations.memory", "mem_reservation"));
  // A request defaults to the limit, whereas a limit in compose reserves nothing.
  for (const name of Object.keys(limits)) requests[name] ??= "0";
  assign(container, { resources: assign<NonNullable<typeof container.resources>>({}, { limits, requests }) });
}

/** Returns the words that run the command after them with the `working_dir` and the `environment` of a hook. */
export function hookPrefix(hook: Value): string[] {
  const variables = variablesOf(hook, "environment").map(([name, value]) => `${name}=${value}`);
  const folder = hook.given("working_dir")?.text;
  return [
    ...(folder === undefined ? [] : ["sh", "-c", 'cd "$0" && exec "$@"', folder]),
    ...(variables.length === 0 ? [] : ["env", ...variables]),
  ];
}

interface Hook {
  readonly user: string;
  readonly words: string[];
}

function hooksOf(service: Service, key: string): Hook[] {
  return service.source.list(key).map((hook) => {
    const user = hook.given("user");
    if (user && !/^[\w.-]+(?::[\w.-]+)?$/.test(user.text)) user.invalid("USER or USER:GROUP");
    return { user: user?.text ?? "", words: [...hookPrefix(hook), ...wordsOf(service, key, hook.require("command"))!] };
  });
}

/** A container has one command for each event. */
function commandOf(hooks: readonly Hook[]): string[] | undefined {
  const steps = hooks.map(({ user, words }) => ({
    user,
    line: words.map((word) => `'${word.replaceAll("'", "'\\''")}'`).join(" "),
  }));
  if (steps.some(({ user }) => user !== "")) return commandWithUsers(steps);
  return steps.length > 1 ? ["/bin/sh", "-c", steps.map(({ line }) => line).join(" && ")] : hooks[0]?.words;
}

/** Returns the hook that sends `stop_signal` on other clusters, whose nodes ignore {@link STOP_SIGNAL}. */
function convertStopSignal({ isPortable }: Context, { container, note, pod, source }: Service): Hook[] {
  const given = source.given("stop_signal");
  if (given === undefined) return [];
  const signal = signalNumber(given);
  pod.annotations[STOP_SIGNAL + container.name] = String(signal);
  if (!isPortable || signal === SIGTERM) return [];
  if (pod.spec.shareProcessNamespace || pod.spec.hostPID) {
    note("stop_signal", "adapted", "only Trireme sends it: with init or pid, the main process is not PID 1");
    return [];
  }
  note("stop_signal", "adapted", "a preStop hook sends it, if the image has a shell");
  const line = `kill -${signal} 1 && sleep ${pod.spec.terminationGracePeriodSeconds}`;
  return [{ user: "", words: ["/bin/sh", "-c", line] }];
}

function convertHooks(context: Context, service: Service): void {
  const { container } = service;
  const preStop = [...hooksOf(service, "pre_stop"), ...convertStopSignal(context, service)];
  for (const [event, hooks] of Object.entries({ postStart: hooksOf(service, "post_start"), preStop })) {
    const command = commandOf(hooks);
    if (command) container.lifecycle = { ...container.lifecycle, [event]: { exec: { command } } };
  }
}
