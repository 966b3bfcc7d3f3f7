import {
  NODES,
  type Node,
  PERSISTENTVOLUMES,
  PODS,
  type PersistentVolume,
  type Pod,
  controllerOf,
  isPodReady,
  keyOf,
} from "@trireme/api";
import { errorFrom, hasCode, sleep } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import {
  type DrainContext,
  type DrainEvent,
  type DrainOptions,
  type Forecast,
  drainNode,
  handOver,
  podsToDrain,
  setUnschedulable,
  waitUntilServing,
} from "@trireme/controller";
import { claimKeyOf, homeOf, isMember, isPrimary, standbysNameOf } from "@trireme/contracts";
import { awaitsNode } from "@trireme/release";
import { Command, InvalidArgumentError, Option } from "commander";
import { parseDuration } from "../../shared/access/duration.ts";
import { CliError, type Problem, cliError } from "../../shared/errors/problem.ts";
import { announceOnInterrupt } from "../../shared/interrupt.ts";
import { formatForecast, stoppedServices } from "../../admin/forecast/format.ts";
import { runForecast } from "../../admin/forecast/run.ts";
import { type AccessOptions, withAccess, withClient } from "../options/access-options.ts";
import { confirm } from "../options/confirm.ts";

export interface NodeOptions extends AccessOptions {
  readonly selector?: string;
}

interface CordonOptions extends NodeOptions {
  readonly dryRun: string;
}

interface DrainFlags extends CordonOptions, DrainOptions {
  readonly timeout?: number;
  readonly simulate: boolean;
  readonly yes: boolean;
}

export function drainCommands(): Command[] {
  return [
    cordonCommand("cordon").description("mark nodes as unschedulable"),
    cordonCommand("uncordon").description("mark nodes as schedulable"),
    withDrainOptions(new Command("drain"))
      .description("show where the pods of nodes will go, then cordon the nodes, hand over and evict the pods")
      .addOption(dryRunOption())
      .option("--timeout <duration>", "maximum time to wait; 0 means no limit", (text) =>
        /^0s?$/.test(text) ? Infinity : parseDuration(text),
      )
      .option("--no-simulate", "do not show the simulation first")
      .option("-y, --yes", "do not ask for confirmation if a service must stop", false)
      .action((names: string[], options: DrainFlags) =>
        onNodes(names, options, (client, nodes) => drain(client, nodes, options)),
      ),
  ];
}

export function withNodes(command: Command): Command {
  return withAccess(command)
    .argument("[node...]", "names of nodes")
    .option("-l, --selector <selector>", "select nodes by label");
}

export function withDrainOptions(command: Command): Command {
  const flag = (name: string, help: string): Option[] => [
    new Option(`--${name}`, help),
    // Also accept `--flag=true`, as kubectl does.
    new Option(`--${name}=true`).hideHelp().implies({ [new Option(`--${name}`).attributeName()]: true }),
  ];
  withNodes(command);
  for (const option of [
    ...flag("ignore-daemonsets", "skip DaemonSet pods instead of failing"),
    ...flag("delete-emptydir-data", "also evict pods that lose files, as in emptyDir volumes"),
    ...flag("force", "evict pods without a controller, which are not replaced"),
    ...flag("disable-eviction", "delete pods regardless of disruption budgets"),
  ]) {
    command.addOption(option);
  }
  return command
    .option("--pod-selector <selector>", "evict only the pods with these labels")
    .option("--grace-period <seconds>", "time for each pod to terminate; if negative, the pod's own", integer)
    .option(
      "--skip-wait-for-delete-timeout <seconds>",
      "do not wait for pods whose deletion is overdue by this time",
      integer,
    );
}

/** Runs `work` with the selected nodes. Throws if one does not exist. */
export async function onNodes(
  names: readonly string[],
  options: NodeOptions,
  work: (client: ApiClient, nodes: string[]) => Promise<void>,
): Promise<void> {
  const { selector } = options;
  if (names.length > 0 === (selector !== undefined)) throw cliError("usage", "specify either node names or --selector");
  await withClient(options, async ({ client }) => {
    const api = client.resource<Node>(NODES);
    const found = await (selector === undefined
      ? Promise.all(names.map((name) => api.get(name.replace(/^(?:no|nodes?)\//, ""))))
      : api.list({ labelSelector: selector }).then(({ items }) => items));
    if (found.length === 0) throw cliError("not-found", `no node matches ${selector}`);
    await work(client, [...new Set(found.map(({ metadata }) => metadata.name))]);
  });
}

function cordonCommand(verb: "cordon" | "uncordon"): Command {
  return withNodes(new Command(verb))
    .addOption(dryRunOption())
    .action((names: string[], options: CordonOptions) =>
      onNodes(names, options, (client, nodes) => cordon(client, nodes, verb, options)),
    );
}

async function cordon(client: ApiClient, nodes: string[], verb: string, { dryRun }: CordonOptions): Promise<void> {
  for (const node of nodes) {
    if (dryRun !== "none") print(`node/${node} ${verb}ed (dry run)`);
    else if (await setUnschedulable(client, node, verb === "cordon")) print(`node/${node} ${verb}ed`);
    else print(`node/${node} already ${verb}ed`);
  }
}

async function drain(client: ApiClient, nodes: string[], options: DrainFlags): Promise<void> {
  for (const node of nodes) {
    const { pods, refusals } = await podsToDrain(client, node, options);
    const fix = `add the flag; \`tri node simulate drain ${node}\` shows the consequences`;
    const problems = refusals.map((message): Problem => ({
      id: "invalid-request",
      message,
      place: `node/${node}`,
      fix,
    }));
    if (!options.disableEviction) problems.push(...(await neededMembers(client, pods)));
    if (problems.length > 0) throw new CliError(problems, { outcome: "nothing was changed" });
  }
  const isDryRun = options.dryRun !== "none";
  const mayAsk = !options.yes && !isDryRun;
  const forecast = options.simulate || mayAsk ? await simulate(client, nodes, options) : undefined;
  const stopped = forecast ? stoppedServices(forecast) : [];
  if (mayAsk && stopped.length > 0)
    await confirm(`The drain stops ${stopped.join(", ")} until \`tri node uncordon ${nodes.join(" ")}\`.`);
  await cordon(client, nodes, "cordon", options);
  using _state = announceOnInterrupt(
    "a hand-over that has begun continues, and no other pod is evicted; " +
      `repeat the command, or run \`tri node uncordon ${nodes.join(" ")}\``,
  );
  const deadline = Date.now() + (options.timeout ?? Infinity);
  for (const node of nodes) {
    const moved: Pod[] = [];
    const report = (event: DrainEvent): void => {
      if (event.type === "replaced" && event.replacement.spec.nodeName) moved.push(event.pod);
      print(describe(event));
    };
    const context = { client, now: Date.now, sleep, deadline, report };
    try {
      if (!isDryRun && !options.podSelector) moved.push(...(await handOverNode(context, node, forecast, options)));
      if (!isDryRun) await drainNode(context, node, options);
      await waitUntilServing(context, moved);
    } catch (cause) {
      if (!hasCode(cause, "Timeout")) throw cause;
      const fix = `the node stays cordoned; repeat the command to continue, or run \`tri node uncordon ${node}\``;
      throw cliError("not-ready", errorFrom(cause).message, { place: `node/${node}`, fix });
    }
    print(`node/${node} drained${isDryRun ? " (dry run)" : ""}`);
  }
}

async function simulate(client: ApiClient, nodes: string[], options: DrainFlags): Promise<Forecast | undefined> {
  try {
    const forecast = await runForecast(client, { type: "drain", nodes, options });
    if (options.simulate) print(formatForecast(forecast));
    return forecast;
  } catch (thrown) {
    // Tolerate Forbidden: the simulation lists the whole cluster, which needs more permissions than the drain.
    if (!hasCode(thrown, "Forbidden")) throw thrown;
    process.stderr.write(`warning: skipping the simulation: ${errorFrom(thrown).message}\n`);
    return undefined;
  }
}

/**
 * Returns the pods that have left. Throws if the node is uncordoned meanwhile, or if a volume has stayed against the
 * forecast, since the user has not agreed to stop its service.
 */
async function handOverNode(
  context: DrainContext,
  node: string,
  forecast: Forecast | undefined,
  { yes }: DrainFlags,
): Promise<Pod[]> {
  const expected = (forecast?.volumes ?? []).filter(({ from }) => from === node);
  for (const { claim, namespace } of expected) print(`moving volume ${namespace}/${claim}`);
  const podsOfNode = async (): Promise<Pod[]> =>
    (await podsToDrain(context.client, node, {})).pods.filter(({ metadata }) => !metadata.deletionTimestamp);
  const before = await podsOfNode();
  for (const pod of before.filter(isPrimary)) print(`pod ${keyOf(pod)} is the primary: a standby takes over`);
  print(`node/${node} handing over`);
  const isFinished = await handOver(context, node);
  if (!(await context.client.resource<Node>(NODES).get(node)).spec?.unschedulable) {
    throw cliError("conflict", `node ${node} was uncordoned, which has ended its drain`, {
      place: `node/${node}`,
      fix: "a volume may still complete its move; `tri volume ls` shows where each one is",
    });
  }
  const left = new Set((await podsOfNode()).map(({ metadata }) => metadata.uid));
  const moved = before.filter(({ metadata }) => !left.has(metadata.uid));
  for (const pod of moved) {
    const rest = isMember(pod) ? `; its database lacks a standby until ${node} is uncordoned` : "";
    print(`pod/${pod.metadata.name} handed over${rest}`);
  }
  if (expected.length === 0) return moved;
  const { items } = await context.client.resource<PersistentVolume>(PERSISTENTVOLUMES).list();
  for (const { claim, namespace } of expected) {
    const key = `${namespace}/${claim}`;
    const volume = items.find((one) => claimKeyOf(one) === key && one.status?.phase === "Bound");
    if (volume === undefined) continue;
    if (homeOf(volume) !== node) print(`volume ${key} moved to ${homeOf(volume)}`);
    else if (yes) print(`volume ${key} has not moved`);
    else if (!isFinished) {
      throw cliError("unavailable", `volume ${key} has not moved yet, since the controllers do not respond`, {
        place: `node/${node}`,
        fix: "the node stays cordoned, and the move continues once they respond; see `tri status`, and repeat the command",
      });
    } else {
      throw cliError("copy-failed", `volume ${key} has not moved, so the drain would stop its service`, {
        place: `node/${node}`,
        fix: `the node stays cordoned; see \`tri events --types warning -p ${namespace}\`, and repeat the command. With --yes, it stops the service`,
      });
    }
  }
  return moved;
}

/** Reports the members whose database already lacks a node. The drain would stop the other pods, and then never end. */
async function neededMembers(client: ApiClient, pods: readonly Pod[]): Promise<Problem[]> {
  const problems: Problem[] = [];
  for (const member of pods.filter((pod) => isMember(pod) && isPodReady(pod))) {
    const { name, uid } = controllerOf(member)!;
    const { items } = await client.resource<Pod>(PODS, member.metadata.namespace).list();
    const missing = items.find((pod) => controllerOf(pod)?.uid === uid && awaitsNode(pod));
    if (missing === undefined) continue;
    const { nodeName } = missing.spec;
    const cause = `${missing.metadata.name} ${nodeName ? `is on node ${nodeName}, which is down` : "has no node"}`;
    problems.push({
      id: "node-down",
      message: `the disruption budget ${standbysNameOf(name)} keeps pod ${keyOf(member)}: ${cause}`,
      place: `node/${member.spec.nodeName}`,
      fix: "start, uncordon or replace the node of that member first",
    });
  }
  return problems;
}

function describe(event: DrainEvent): string {
  const { name } = event.pod.metadata;
  switch (event.type) {
    case "evicting":
      return `evicting pod ${keyOf(event.pod)}`;
    case "blocked":
      return `cannot evict pod ${keyOf(event.pod)} yet, retrying: ${event.reason}`;
    case "replaced": {
      const { metadata, spec } = event.replacement;
      if (isMember(event.pod) && !spec.nodeName)
        return `pod/${name} waits for ${event.pod.spec.nodeName}; its database lacks a standby until that is uncordoned`;
      return `pod/${name} replaced by ${metadata.name}${spec.nodeName ? ` on ${spec.nodeName}` : ", which is pending"}`;
    }
    case "starting":
      return `waiting until pod ${keyOf(event.pod)} serves`;
    case "evicted":
      return `pod/${name} evicted`;
  }
}

function dryRunOption(): Option {
  return new Option("--dry-run [mode]", "change nothing")
    .choices(["none", "client", "server"])
    .preset("client")
    .default("none");
}

function integer(text: string): number {
  if (!/^-?\d{1,9}$/.test(text)) throw new InvalidArgumentError("must be an integer");
  return Number(text);
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}
