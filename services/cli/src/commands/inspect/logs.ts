import { once } from "node:events";
import { COMPLETED, PODS, type Pod, containersOf } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import { type LogLine, type PodQuery, REQUEST_LOG } from "@trireme/history";
import { isStopped } from "@trireme/contracts";
import { Command, InvalidArgumentError, Option } from "commander";
import { parseDuration, parseMoment } from "../../shared/access/duration.ts";
import { painter, plainLine } from "../../shared/colour.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { follow } from "../../kubectl/objects/follow.ts";
import { printNote } from "../../kubectl/objects/output.ts";
import { type Target, selectPods, selects } from "../../kubectl/objects/resolve.ts";
import { type Scope, namespacesOf } from "../../kubectl/objects/scope.ts";
import { type ContainerRef, defaultContainer, statusOfContainer } from "../../kubectl/pods/containers.ts";
import { runReader } from "../../kubectl/pods/earlier-runs.ts";
import { literalOf, searchLogs } from "../../kubectl/pods/log-search.ts";
import { LogFollower, type LogRequest, instanceOf, omitUnreachable, printLogs } from "../../kubectl/pods/logs.ts";
import { podQueryOf, resolvePresentAndPast } from "../../kubectl/pods/past-pods.ts";
import { count } from "../options/cluster-option.ts";
import { type ScopeOptions, inScope, withScope } from "../options/scope-options.ts";

const COLOURS = ["cyan", "yellow", "green", "magenta", "blue", "cyanBright", "yellowBright", "greenBright"] as const;

interface LogsOptions extends ScopeOptions {
  readonly follow?: boolean;
  readonly previous?: boolean;
  readonly container?: string;
  readonly allContainers?: boolean;
  readonly since?: LogRequest["query"];
  readonly sinceTime?: LogRequest["query"];
  readonly until?: number;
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
    .description("print the logs of all pods of services")
    .argument("[names...]", "services, pods or KIND/NAME (default: all pods)")
    .option("-f, --follow", "keep printing, including new pods and restarted containers")
    .addOption(new Option("--previous", "only the run before the last restart").conflicts("follow"))
    .option("-c, --container <name>", "only this container")
    .option("--all-containers", "all containers of a single pod")
    .option("--since <time>", "only newer lines, also of past pods, e.g. 10m or 2026-01-02T13:00:00Z", parseSince)
    .addOption(new Option("--since-time <time>", "only lines after this time").argParser(parseSince).conflicts("since"))
    .addOption(
      new Option("--until <time>", "only older lines, also of past pods").argParser(parseMoment).conflicts("follow"),
    )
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
  return withScope(command, { all: true, selector: true }).action((words: string[], options: LogsOptions) => {
    if ((sinceOf(options) ?? -Infinity) > (options.until ?? Infinity)) {
      throw cliError("usage", "--until is before --since", { fix: "swap them, as in `--since 12h --until 8h`" });
    }
    return inScope(options, async (scope) => {
      if (!(await searchPast(scope, words, options))) await logs(scope, words, options);
    });
  });
}

/** Returns the start of the selected period, in milliseconds since the epoch. */
function sinceOf(options: LogsOptions): number | undefined {
  const period = options.since ?? options.sinceTime;
  if (period === undefined) return undefined;
  return period.sinceTime ? Date.parse(String(period.sinceTime)) : Date.now() - Number(period.sinceSeconds) * 1000;
}

/**
 * Prints the lines of present and past pods, if the options select a period. Returns false if they do not, or if the
 * logs of the present pods must be read instead, as by a caller who may not search.
 */
async function searchPast(scope: Scope, words: readonly string[], options: LogsOptions): Promise<boolean> {
  const since = sinceOf(options);
  const { until } = options;
  // Only a search finds the lines of the proxy.
  const isOfProxy = options.container === REQUEST_LOG.container;
  if (since === undefined && until === undefined && !isOfProxy) return false;
  if (options.follow || options.previous || scope.selectors.fieldSelector) return false;
  const { targets, missing } =
    words.length === 0 ? { targets: [], missing: [] } : await resolvePresentAndPast({ ...scope, selectors: {} }, words);
  const isSingle = targets.length === 1 && targets[0]!.resource === PODS && missing.length === 0;
  const container =
    options.container ?? (isSingle && !options.allContainers ? defaultContainer(targets[0]!.object as Pod) : undefined);
  const search = async (queries: readonly ContainerQuery[]) => {
    const pages = queries.map(({ labelSelector = [], ...query }) => {
      const selector = [...labelSelector, scope.selectors.labelSelector ?? []].flat().join();
      const filters = {
        container: container ?? query.container,
        since: Math.max(0, since ?? 0),
        until,
        include: literalOf(options.include),
      };
      return searchLogs(scope.client, { ...query, ...filters, labelSelector: [selector] }, ({ text }) => {
        return isAccepted(options, text);
      });
    });
    return (await Promise.all(pages)).filter((page) => page !== undefined);
  };
  const queries =
    words.length > 0 ? targets.map(containerQueryOf) : (await namespacesOf(scope)).map((namespace) => ({ namespace }));
  if (!queries.every((query) => query !== undefined)) return false;
  const pages = await search(queries);
  if (words.length > 0 && pages.length < queries.length) return false;
  for (const { error, queries: past } of missing) {
    const found = await search(past);
    if (found.every(({ pods }) => pods.length === 0)) throw error;
    pages.push(...found);
  }
  const problems = new Set(pages.flatMap((page) => page.problems));
  const lines = pages.flatMap((page) => page.lines);
  // Without lines, the present pods give the reason, such as a wrong container name or a container that has not started.
  const isUnexplained = lines.length === 0 && missing.length === 0 && !options.include && !options.exclude;
  for (const problem of problems) printNote(`Lines may be missing: ${plainLine(problem)}`);
  if (pages.length === 0 || isUnexplained) return false;
  await printFound(options, lines, options.logPrefix && (options.prefix === true || !isSingle || !container));
  return true;
}

type ContainerQuery = PodQuery & { readonly container?: string | undefined };

function containerQueryOf(target: Target): ContainerQuery | undefined {
  const query = podQueryOf(target);
  return query && { ...query, container: target.container };
}

/** Prints the lines of several searches by time. */
async function printFound(options: LogsOptions, found: readonly LogLine[], hasPrefix: boolean): Promise<void> {
  const podOf = ({ namespace, pod }: LogLine): string => `${namespace}/${pod}`;
  const hasNamespace = options.allNamespaces || new Set(found.map(({ namespace }) => namespace)).size > 1;
  const logs = [...Map.groupBy(found, podOf).values()].flatMap((ofPod) => {
    const containers = [...Map.groupBy(ofPod, ({ container }) => container).values()];
    return containers.map((own) => {
      const { container, namespace, pod } = own[0]!;
      const label = `${hasNamespace ? `${namespace}/` : ""}${pod}${containers.length > 1 ? `/${container}` : ""}`;
      // Two arguments may select the same pod.
      const unique = [...new Map(own.map((line) => [`${line.time} ${line.text}`, line])).values()];
      const { tail = -1 } = options;
      return { label, lines: tail === -1 ? unique : unique.slice(Math.max(0, unique.length - tail)) };
    });
  });
  const paint = painter(options.color ? process.stdout : {});
  const width = logs.reduce((widest, { label }) => Math.max(widest, label.length), 0);
  const prefixed = logs.flatMap(({ label, lines }, index) => {
    const prefix = hasPrefix ? `${paint(COLOURS[index % COLOURS.length]!, `${label.padEnd(width)} |`)} ` : "";
    return lines.map(({ text, time }) => ({ prefix, text, time }));
  });
  for (const line of prefixed.toSorted((a, b) => (a.time < b.time ? -1 : Number(a.time > b.time)))) {
    await printLine(options, line.prefix, line);
  }
}

function isAccepted({ exclude, include }: LogsOptions, text: string): boolean {
  const isMatch = (pattern: RegExp): boolean => pattern.test(text);
  return include?.some(isMatch) !== false && !exclude?.some(isMatch);
}

async function printLine(options: LogsOptions, prefix: string, line: Pick<LogLine, "text" | "time">): Promise<void> {
  const time = options.timestamps ? `${line.time} ` : "";
  if (!process.stdout.write(`${prefix}${time}${line.text}\n`)) await once(process.stdout, "drain");
}

async function logs(scope: Scope, words: readonly string[], options: LogsOptions): Promise<void> {
  const { targets, pods, matches } = await selectPods(scope, words);
  // As in compose, a stopped or completed service keeps its log.
  const hasOwnLog = pods.some(({ metadata }) => metadata.annotations?.[COMPLETED] !== "true");
  const stopped = hasOwnLog ? [] : targets.filter((one) => pods.length > 0 || isStopped((one.owner ?? one).object));
  const [created] = stopped.flatMap(({ object }) => object.metadata.creationTimestamp ?? []).toSorted();
  if (created && (await searchPast(scope, words, { sinceTime: { sinceTime: created }, ...options }))) return;
  const isSingle = targets.length === 1 && targets[0]?.resource === PODS && !options.allContainers;
  const only = options.container ?? (isSingle ? defaultContainer(targets[0]!.object as Pod) : undefined);
  const isWanted = (pod: Pod, name: string): boolean => {
    if (only !== undefined) return name === only;
    if (targets.length === 0 || options.allContainers) return true;
    return targets.some((one) => selects(one, pod) && name === (one.container ?? name));
  };
  const refsOf = (pod: Pod): ContainerRef[] =>
    containersOf(pod).flatMap(({ name }) => (isWanted(pod, name) ? [{ pod, container: name }] : []));
  const refs = pods.flatMap(refsOf);
  if (pods.length > 0 && refs.length === 0) {
    if (only === REQUEST_LOG.container && !options.follow)
      return printNote("No failed or slow requests found. Only the requests for a host are logged.");
    const names = new Set(pods.flatMap(containersOf).map(({ name }) => name));
    throw cliError("not-found", `no container "${only}"`, { fix: `use one of: ${[...names].join(", ")}` });
  }
  const { since, sinceTime, previous, tail } = options;
  const request: LogRequest = {
    client: scope.client,
    query: { ...since, ...sinceTime, previous, tailLines: tail === -1 ? undefined : tail },
    maxStreams: options.maxLogRequests,
    readRuns: previous ? undefined : runReader(scope.client, sinceOf(options)),
    printerFor: printers(options, options.logPrefix && (options.prefix === true || !isSingle), pods),
  };
  if (pods.length === 0)
    printNote(
      options.follow ? "Waiting for pods." : "No pods found. --since 24h also searches the logs of earlier pods.",
    );
  if (!options.follow) {
    const readable = refs.filter((ref) => (previous ? statusOfContainer(ref)?.lastState?.terminated : instanceOf(ref)));
    const main = refs.filter(({ pod, container }) => pod.spec.containers.some(({ name }) => name === container));
    // If no container has a log, the server's error gives the reason.
    return printLogs(
      request,
      readable.length > 0 ? await omitUnreachable(scope.client, readable) : [...main, ...refs].slice(0, 1),
    );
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
    return async (line) => {
      if (!isAccepted(options, line.text) || Date.parse(line.time) > (options.until ?? Infinity)) return;
      await printLine(options, hasPrefix ? `${paint(colour, `${label.padEnd(width)} |`)} ` : "", line);
    };
  };
}

function parseSince(text: string): LogRequest["query"] {
  const time = parseMoment(text);
  // A duration stays relative, since the clock of this machine may differ from those of the nodes.
  return /[-:]/.test(text) ? { sinceTime: new Date(time).toISOString() } : { sinceSeconds: parseDuration(text) / 1000 };
}

function collectPattern(text: string, previous: readonly RegExp[] = []): RegExp[] {
  try {
    return [...previous, new RegExp(text)];
  } catch (thrown) {
    throw new InvalidArgumentError(errorFrom(thrown).message);
  }
}
