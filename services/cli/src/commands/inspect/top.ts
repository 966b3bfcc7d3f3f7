import {
  NODES,
  NODE_METRICS,
  type Node,
  type NodeMetrics,
  POD_METRICS,
  type PodMetrics,
  isPodTerminal,
  keyOf,
  parseQuantity,
} from "@trireme/api";
import { errorFrom, sleep } from "@trireme/base";
import { requestJson } from "@trireme/client";
import { DISK_USAGE_PATH, type DiskUsage } from "@trireme/contracts";
import { Command, Option } from "commander";
import { isTerminal, plainLine } from "../../shared/colour.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { formatBytes } from "../../shared/progress.ts";
import { MAX_FAILURES, isTransient } from "../../kubectl/objects/follow.ts";
import { type OutputOptions, formatObjects, formatRows, isTable, outputOption } from "../../kubectl/objects/output.ts";
import { type Target, selectPods } from "../../kubectl/objects/resolve.ts";
import { type Scope, listIn, needsNamespaceColumn } from "../../kubectl/objects/scope.ts";
import { type ScopeOptions, inScope, withScope } from "../options/scope-options.ts";

const REFRESH_MS = 2000;
/** A node reads all of its folders. */
const DISK_TIMEOUT_MS = 600_000;
const UNKNOWN = "<unknown>";

interface TopOptions extends ScopeOptions, OutputOptions {
  readonly containers?: boolean;
  readonly disk?: boolean;
  readonly sortBy?: keyof Usage;
  readonly stream: boolean;
}

/** Millicores and bytes. */
interface Usage {
  readonly cpu: number;
  readonly memory: number;
}

interface Sample {
  readonly header: string[];
  /** `usage` is undefined until a pod or node has been measured. */
  readonly rows: { readonly usage: Usage | undefined; readonly cells: string[] }[];
  readonly metrics: Target[];
}

export function topCommand(): Command {
  const command = new Command("top")
    .description("show the CPU and memory usage of pods or nodes, live on a terminal")
    .argument("[names...]", "[pods] [SERVICE or POD...], or nodes [NODE...]")
    .option("--containers", "one row for each container")
    .addOption(
      new Option("--disk", "with nodes, show what fills their disks").conflicts(["containers", "sortBy", "output"]),
    )
    .addOption(new Option("--sort-by <resource>", "highest usage first").choices(["cpu", "memory"]))
    .option("--no-stream", "print once, even on a terminal")
    .option("--no-headers", "omit the header of the table")
    .addOption(outputOption());
  return withScope(command, { all: true, selector: true }).action((words: string[], options: TopOptions) =>
    inScope(options, async (scope) => {
      const [first = "", ...rest] = words;
      const isNodes = /^(?:no|nodes?)$/.test(first);
      if (options.disk && !isNodes)
        throw cliError("usage", "--disk needs nodes", { fix: "run `tri top nodes --disk`" });
      if (options.disk) return showDisks(scope, rest, options);
      const sample = (): Promise<Sample> =>
        isNodes ? sampleNodes(scope, rest) : samplePods(scope, /^(?:po|pods?)$/.test(first) ? rest : words, options);
      const render = async (): Promise<string> => format(await sample(), options);
      if (options.stream && isTable(options.output) && isTerminal(process.stdout)) await showLive(render);
      else process.stdout.write(await render());
    }),
  );
}

async function samplePods(scope: Scope, words: readonly string[], { containers }: TopOptions): Promise<Sample> {
  const [selection, all] = await Promise.all([selectPods(scope, words), listIn<PodMetrics>(scope, POD_METRICS)]);
  const pods = selection.pods.filter((pod) => !isPodTerminal(pod));
  const metrics = new Map(all.map((object) => [keyOf(object), object]));
  const skipped = needsNamespaceColumn(scope, pods) ? 0 : 1;
  const rows = pods.flatMap((pod) => {
    const measured = metrics.get(keyOf(pod))?.containers ?? [];
    const row = (parts: typeof measured, ...names: string[]) => {
      const usage = sum(parts.map((part) => part.usage));
      return {
        usage,
        cells: [pod.metadata.namespace ?? "", pod.metadata.name, ...names, ...amounts(usage)].slice(skipped),
      };
    };
    if (!containers) return [row(measured)];
    return measured.length === 0
      ? pod.spec.containers.map(({ name }) => row([], name))
      : measured.map((one) => row([one], one.name));
  });
  return {
    header: ["PROJECT", ...(containers ? ["POD"] : []), "NAME", "CPU(cores)", "MEMORY(bytes)"].slice(skipped),
    rows,
    metrics: pods.flatMap((pod) => metrics.get(keyOf(pod)) ?? []).map((object) => ({ resource: POD_METRICS, object })),
  };
}

/** Returns the nodes with these names, or all. */
async function selectNodes(scope: Scope, names: readonly string[]): Promise<Node[]> {
  const nodes = await listIn<Node>(scope, NODES);
  const missing = names.find((name) => !nodes.some(({ metadata }) => metadata.name === name));
  if (missing !== undefined) throw cliError("not-found", `nodes "${missing}" not found`);
  return nodes.filter(({ metadata }) => names.length === 0 || names.includes(metadata.name));
}

/** Shows the nodes that respond, and then throws the error of the first that does not. */
async function showDisks(scope: Scope, names: readonly string[], options: TopOptions): Promise<void> {
  const rowsOf = async ({ metadata: { name } }: Node): Promise<string[][]> => {
    const url = `/api/v1/nodes/${name}/proxy${DISK_USAGE_PATH}`;
    const disks = (await requestJson(scope.client, "GET", url, { timeoutMs: DISK_TIMEOUT_MS })) as DiskUsage[];
    return disks.flatMap(({ contents, freeBytes, path }) =>
      [...contents, { name: "free", bytes: freeBytes }].map((one) =>
        [name, path, formatBytes(one.bytes), one.name].map((cell) => plainLine(cell)),
      ),
    );
  };
  const results = await Promise.allSettled((await selectNodes(scope, names)).map(rowsOf));
  const rows = results.flatMap((one) => (one.status === "fulfilled" ? one.value : []));
  if (rows.length > 0) process.stdout.write(formatRows([["NODE", "DISK", "SIZE", "CONTENT"], ...rows], options));
  for (const one of results) if (one.status === "rejected") throw one.reason;
}

async function sampleNodes(scope: Scope, names: readonly string[]): Promise<Sample> {
  const [nodes, metrics] = await Promise.all([selectNodes(scope, names), listIn<NodeMetrics>(scope, NODE_METRICS)]);
  const isWanted = ({ metadata }: Target["object"]): boolean => names.length === 0 || names.includes(metadata.name);
  const rows = nodes.map(({ metadata: { name }, status }) => {
    const usage = sum(metrics.filter(({ metadata }) => metadata.name === name).map((one) => one.usage));
    const total = sum([status?.allocatable]);
    const share = (of: keyof Usage): string =>
      usage && total?.[of] ? `${Math.floor((100 * usage[of]) / total[of])}%` : UNKNOWN;
    const [cpu, memory] = amounts(usage);
    return { usage, cells: [name, cpu, share("cpu"), memory, share("memory")] };
  });
  return {
    header: ["NAME", "CPU(cores)", "CPU(%)", "MEMORY(bytes)", "MEMORY(%)"],
    rows,
    metrics: metrics.filter(isWanted).map((object) => ({ resource: NODE_METRICS, object })),
  };
}

function sum(lists: readonly (Readonly<Record<string, string>> | undefined)[]): Usage | undefined {
  const total = (name: string) => lists.map((list) => parseQuantity(list?.[name] ?? 0)).reduce((a, b) => a.add(b));
  return lists.length === 0 ? undefined : { cpu: total("cpu").milli, memory: total("memory").value };
}

function amounts(usage: Usage | undefined): [cpu: string, memory: string] {
  return usage === undefined ? [UNKNOWN, UNKNOWN] : [`${usage.cpu}m`, `${Math.floor(usage.memory / 2 ** 20)}Mi`];
}

function format({ header, rows, metrics }: Sample, options: TopOptions): string {
  const { output, sortBy } = options;
  if (!isTable(output)) return formatObjects(metrics, output);
  const sorted =
    sortBy === undefined ? rows : rows.toSorted((a, b) => (b.usage?.[sortBy] ?? -1) - (a.usage?.[sortBy] ?? -1));
  return formatRows([header, ...sorted.map(({ cells }) => cells)], options);
}

/** Redraws a table in place until `q` or Ctrl-C is pressed. The last table stays on the screen. */
async function showLive(render: () => Promise<string>): Promise<never> {
  const { stdin, stdout } = process;
  let table = await render();
  // Node restores the terminal's mode on exit.
  if (stdin.isTTY)
    stdin.setRawMode(true).on("data", (keys) => (keys.includes("q") || keys.includes("\u0003")) && process.exit());
  let problem = "";
  for (let drawn = 0, failures = 0; ;) {
    const rows = table.trimEnd().split("\n");
    const hidden = rows.splice(Math.max(1, (stdout.rows || Infinity) - 2)).length;
    rows.push(`${problem}${hidden > 0 ? `${hidden} more; ` : ""}press q to quit`);
    stdout.moveCursor(0, -drawn);
    stdout.clearScreenDown();
    stdout.write(rows.map((row) => `${row.slice(0, stdout.columns || undefined)}\n`).join(""));
    drawn = rows.length;
    await sleep(REFRESH_MS);
    try {
      table = await render();
      problem = "";
      failures = 0;
    } catch (thrown) {
      if (!isTransient(thrown) || ++failures > MAX_FAILURES) throw thrown;
      problem = `stale: ${errorFrom(thrown).message}; `;
    }
  }
}
