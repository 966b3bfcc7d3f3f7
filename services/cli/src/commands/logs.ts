import { once } from "node:events";
import { PODS, type Pod } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import { Command, InvalidArgumentError, Option } from "commander";
import { parseDuration } from "../access/duration.ts";
import { painter } from "../colour.ts";
import { cliError } from "../errors/problem.ts";
import { follow } from "../objects/follow.ts";
import { printNote } from "../objects/output.ts";
import { selectPods } from "../objects/resolve.ts";
import { type Scope, namespacesOf } from "../objects/scope.ts";
import { type ContainerRef, containersOf, defaultContainer, statusOfContainer } from "../pods/containers.ts";
import { LogFollower, type LogRequest, instanceOf, printLogs } from "../pods/logs.ts";
import { count } from "./cluster-option.ts";
import { type ScopeOptions, inScope, withScope } from "./scope-options.ts";

const COLOURS = ["cyan", "yellow", "green", "magenta", "blue", "cyanBright", "yellowBright", "greenBright"] as const;

interface LogsOptions extends ScopeOptions {
  readonly follow?: boolean;
  readonly previous?: boolean;
  readonly container?: string;
  readonly allContainers?: boolean;
  readonly since?: LogRequest["query"];
  readonly sinceTime?: LogRequest["query"];
  readonly tail?: number;
  readonly timestamps?: boolean;
  readonly include?: RegExp[];
  readonly exclude?: RegExp[];
  readonly prefix?: boolean;
  readonly logPrefix: boolean;
  readonly color: boolean;
  readonly maxLogRequests: number;
}

export function logsCommand(): Command {
  const command = new Command("logs")
    .description("print the logs of all pods of applications")
    .argument("[names...]", "applications, pods or KIND/NAME (default: all pods)")
    .option("-f, --follow", "keep printing, including new pods and restarted containers")
    .addOption(new Option("-p, --previous", "the logs from before the last restart").conflicts("follow"))
    .option("-c, --container <name>", "only this container")
    .option("--all-containers", "all containers of a single pod")
    .option("--since <duration>", "only newer lines, e.g. 10m or 2026-01-02T13:00:00Z", parseSince)
    .addOption(new Option("--since-time <time>", "only lines after this time").argParser(parseSince).conflicts("since"))
    .option("--tail <lines>", "only the last lines of each container, or all", (text) =>
      ["all", "-1"].includes(text) ? -1 : count(0)(text),
    )
    .option("-i, --include <regexp>", "only lines that match; repeatable", collectPattern)
    .option("-e, --exclude <regexp>", "omit lines that match; repeatable", collectPattern)
    .option("-t, --timestamps", "print the time of each line")
    .option("--prefix", "print the name of a single pod before its lines")
    .option("--no-log-prefix", "omit the names of pods")
    .option("--no-color", "disable colour")
    .option("--max-log-requests <count>", "maximum number of logs that are read at the same time", count(1), 50);
  return withScope(command, { all: true, selector: true }).action((words: string[], options: LogsOptions) =>
    inScope(options, (scope) => logs(scope, words, options)),
  );
}

async function logs(scope: Scope, words: readonly string[], options: LogsOptions): Promise<void> {
  const { targets, pods, matches } = await selectPods(scope, words);
  const isSingle = targets.length === 1 && targets[0]?.resource === PODS && !options.allContainers;
  const only = options.container ?? (isSingle ? defaultContainer(targets[0]!.object as Pod) : undefined);
  const refsOf = (pod: Pod): ContainerRef[] =>
    containersOf(pod).flatMap(({ name }) => (name === (only ?? name) ? [{ pod, container: name }] : []));
  const refs = pods.flatMap(refsOf);
  if (pods.length > 0 && refs.length === 0) {
    const names = new Set(pods.flatMap(containersOf).map(({ name }) => name));
    throw cliError("not-found", `no container "${only}"`, { fix: `use one of: ${[...names].join(", ")}` });
  }
  const { since, sinceTime, previous, tail } = options;
  const request: LogRequest = {
    client: scope.client,
    query: { ...since, ...sinceTime, previous, tailLines: tail === -1 ? undefined : tail },
    maxStreams: options.maxLogRequests,
    printerFor: printers(options, options.logPrefix && (options.prefix === true || !isSingle), pods),
  };
  if (pods.length === 0) printNote(options.follow ? "Waiting for pods." : "No pods found.");
  if (!options.follow) {
    const readable = refs.filter((ref) => (previous ? statusOfContainer(ref)?.lastState?.terminated : instanceOf(ref)));
    const main = refs.filter(({ pod, container }) => pod.spec.containers.some(({ name }) => name === container));
    // If no container has a log, the server's error gives the reason.
    return printLogs(request, readable.length > 0 ? readable : [...main, ...refs].slice(0, 1));
  }
  const follower = new LogFollower(
    request,
    targets.length > 0 && targets.every(({ resource }) => ["Pod", "Job"].includes(resource.kind)),
  );
  const namespaces =
    targets.length > 0 ? targets.map(({ object }) => object.metadata.namespace) : await namespacesOf(scope);
  follower.update(refs, true);
  const watches = [...new Set(namespaces)].map((namespace) => {
    const listed = pods.filter(({ metadata }) => metadata.namespace === (namespace ?? metadata.namespace));
    const onChange = (changed: readonly Pod[], deleted: readonly Pod[]): void => {
      follower.update(changed.filter(matches).flatMap(refsOf));
      for (const pod of deleted) follower.remove(pod);
    };
    return follow(scope.client.resource<Pod>(PODS, namespace), scope.selectors, onChange, listed);
  });
  await Promise.race([follower.done, ...watches]);
}

function printers(options: LogsOptions, hasPrefix: boolean, pods: readonly Pod[]): LogRequest["printerFor"] {
  const paint = painter(options.color ? process.stdout : {});
  const hasNamespace = options.allNamespaces || new Set(pods.map(({ metadata }) => metadata.namespace)).size > 1;
  let width = 0;
  let created = 0;
  // Each log stream may add a `drain` listener to stdout.
  process.stdout.setMaxListeners(0);
  return ({ pod, container }) => {
    const { namespace, name } = pod.metadata;
    const isMain = pod.spec.containers.every((one) => one.name === container);
    const label = `${hasNamespace ? `${namespace}/` : ""}${name}${isMain ? "" : `/${container}`}`;
    const colour = COLOURS[created++ % COLOURS.length]!;
    // Init containers do not widen the prefix column, because most print nothing.
    if (pod.spec.containers.some((one) => one.name === container)) width = Math.max(width, label.length);
    return async ({ time, text }) => {
      const isMatch = (pattern: RegExp): boolean => pattern.test(text);
      if (options.include?.some(isMatch) === false || options.exclude?.some(isMatch)) return;
      const prefix = hasPrefix ? `${paint(colour, `${label.padEnd(width)} |`)} ` : "";
      if (!process.stdout.write(`${prefix}${options.timestamps ? `${time} ` : ""}${text}\n`))
        await once(process.stdout, "drain");
    };
  };
}

function parseSince(text: string): LogRequest["query"] {
  const time = /^\d{4}-/.test(text) ? Date.parse(text) : Number.NaN;
  return Number.isNaN(time)
    ? { sinceSeconds: parseDuration(text) / 1000 }
    : { sinceTime: new Date(time).toISOString() };
}

function collectPattern(text: string, previous: readonly RegExp[] = []): RegExp[] {
  try {
    return [...previous, new RegExp(text)];
  } catch (thrown) {
    throw new InvalidArgumentError(errorFrom(thrown).message);
  }
}
