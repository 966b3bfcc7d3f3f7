import { statSync } from "node:fs";
import { dirname, relative } from "node:path";
import type { Deployment, Pod } from "@trireme/api";
import { errorFrom, sleep } from "@trireme/base";
import type { WatchRule } from "@trireme/compose";
import { NAME_LABEL, ONE_OFF } from "@trireme/contracts";
import { WATCH_MANAGER } from "@trireme/release";
import type { Access } from "../../shared/access/access.ts";
import { plainLine } from "../../shared/colour.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { isTransient } from "../../kubectl/objects/follow.ts";
import { printLine } from "../../kubectl/objects/output.ts";
import { type Target, clientFor } from "../../kubectl/objects/resolve.ts";
import { hasRollouts, restartRollout } from "../../kubectl/objects/rollout.ts";
import { statusOfContainer } from "../../kubectl/pods/containers.ts";
import { GATE_ENTERED, GATE_OPEN, gateOf, gatedWorkload } from "./gate.ts";
import { Journal } from "./journal.ts";
import { type Destination, runIn, runTool, syncPaths } from "./sync.ts";

export interface WatchContext {
  readonly client: Access["client"];
  /** The current pods of the project. */
  readonly pods: () => readonly Pod[];
  readonly workload: (name: string) => Promise<Target>;
  /** Whether the container mounts the very files of a rule. A sync would overwrite them with themselves. */
  readonly isMounted: (rule: WatchRule) => boolean;
  /** Builds the image of a service and applies the project. */
  readonly rebuild: (service: string) => Promise<void>;
  /** Prints an error that does not end the command. */
  readonly report: (error: unknown) => void;
  readonly signal: AbortSignal;
}

/** Changes are collected until none arrives for this time, so that one save is one action. */
const QUIET_MS = 50;
const MAX_QUIET_PERIODS = 20;
const RETRY_MS = 1_000;
/** Attempts after a transient failure, and restarts for pods that missed the gate. Each change resets the count. */
const MAX_REPEATS = 5;

/** A running container. A restart changes the id. */
interface Instance extends Destination {
  readonly id: string;
}

/** What a container has received. */
interface Delivery {
  revision: number;
  /** The last revision that was tried. */
  tried: number;
  /** Set once a gate waits for its files. Until then, it may time out. */
  isEntered?: boolean;
  /** Set once a gate has its files. */
  isOpen?: boolean;
}

const restarts = ({ action }: WatchRule): boolean => action.endsWith("restart");

/** Reconciles the containers of one service with the changed files. Performs one action at a time. */
export class ServiceWatch {
  private readonly journal = new Journal();
  /** The revision that each action has handled. */
  private readonly handled = { rebuild: 0, restart: 0 };
  /** By container id. */
  private readonly received = new Map<string, Delivery>();
  /** The uids of the pods that the last restart replaces. */
  private outgoing = new Set<string | undefined>();
  private repeats = 0;
  private isDue = false;
  private running: Promise<void> | undefined;
  private readonly name: string;
  private readonly rules: readonly WatchRule[];
  private readonly context: WatchContext;

  constructor(name: string, rules: readonly WatchRule[], context: WatchContext) {
    this.name = name;
    this.rules = rules;
    this.context = context;
  }

  record(rule: WatchRule, path: string): void {
    this.journal.record(rule, path);
    this.repeats = 0;
  }

  /** Starts a pass, or requests another after the current one. Resolves once none is due. */
  wake(): Promise<void> {
    this.isDue = true;
    return (this.running ??= this.run().finally(() => (this.running = undefined)));
  }

  private async run(): Promise<void> {
    while (this.isDue) {
      for (let i = 0, seen = -1; seen !== this.journal.revision && i < MAX_QUIET_PERIODS; i++) {
        seen = this.journal.revision;
        await sleep(QUIET_MS);
      }
      this.isDue = false;
      for (const step of [() => this.syncAll(), () => this.rebuild(), () => this.restart()]) {
        if (!this.context.signal.aborted) await step().catch(this.context.report);
      }
    }
  }

  private async rebuild(): Promise<void> {
    const { revision } = this.journal;
    const changes = this.journal.since(this.handled.rebuild, ({ action }) => action === "rebuild");
    if (changes.length === 0) return;
    this.handled.rebuild = revision;
    printLine(`${this.name}: rebuilding for ${describe(changes)}`);
    await this.context.rebuild(this.name);
    this.journal.compact(
      revision,
      ({ context, path }) => context !== undefined && `${path}/`.startsWith(`${context}/`),
    );
    printLine(`${this.name}: rebuilt`);
  }

  private async restart(): Promise<void> {
    const { client } = this.context;
    const { revision } = this.journal;
    const changes = this.journal.since(this.handled.restart, restarts);
    // A pod that did not pass the gate, as after an apply or a timeout, has started without the files.
    const isStale = ({ pod, isGate }: Instance): boolean =>
      !isGate && !this.outgoing.has(pod.metadata.uid) && !this.received.get(this.gateId(pod))?.isEntered;
    const needsGate = this.journal.since(0, (rule) => restarts(rule) && this.copies(rule)).length > 0;
    if (changes.length === 0 && !(needsGate && this.instances().some(isStale) && this.repeats++ < MAX_REPEATS)) return;
    this.handled.restart = revision;
    this.outgoing = new Set(this.context.pods().map(({ metadata }) => metadata.uid));
    const target = await this.context.workload(this.rules[0]!.workload);
    if (!hasRollouts(target)) {
      throw cliError("watch-failed", `${this.name} is a task and cannot restart`, { fix: "use the action rebuild" });
    }
    const paths = this.rules.filter(this.copies).map(keptPath);
    if (paths.includes("/")) {
      throw cliError("watch-failed", `${this.name} cannot restart with the target /`, { fix: "sync a folder below /" });
    }
    if (paths.length === 0) await restartRollout(client, target);
    else {
      const body = gatedWorkload(target.object as Deployment, this.name, paths, new Date().toISOString());
      const patch = { type: "apply", body, fieldManager: `${WATCH_MANAGER}${this.name}`, force: true } as const;
      await clientFor(client, target).patch(target.object.metadata.name, patch);
    }
    printLine(`${this.name}: restarting${changes.length > 0 ? ` for ${describe(changes)}` : " with the synced files"}`);
  }

  private async syncAll(): Promise<void> {
    const instances = this.instances();
    const known = new Set([...instances.map(({ id }) => id), ...this.context.pods().map((pod) => this.gateId(pod))]);
    for (const id of this.received.keys()) if (!known.has(id)) this.received.delete(id);
    const { revision } = this.journal;
    const results = await Promise.allSettled(instances.map((one) => this.sync(one, revision)));
    const sent = results.flatMap((result) => (result.status === "fulfilled" && result.value) || []);
    for (const [text, { length }] of Map.groupBy(sent, (one) => one))
      printLine(`${this.name}: synced ${text}${length > 1 ? ` to ${length} pods` : ""}`);
    const failed = instances.flatMap((one, i) => {
      const result = results[i]!;
      return result.status === "rejected" ? [{ id: one.id, error: result.reason as unknown }] : [];
    });
    if (failed.length === 0) return;
    // A container that has just ended is no failure. Its pod's status needs a moment to show that.
    await sleep(RETRY_MS);
    const lasting = failed.filter(({ id }) => this.instances().some((one) => one.id === id));
    const mayPass = ({ error }: (typeof failed)[0]): boolean =>
      isTransient(error) || errorFrom(error).code === "Unknown";
    if (lasting.every(mayPass) && this.repeats++ < MAX_REPEATS) {
      for (const { id } of lasting) this.received.get(id)!.tried = -1;
      this.isDue = true;
    } else if (lasting[0] !== undefined) throw lasting[0].error;
  }

  /** Sends a container what it lacks. Returns a description of the files, if there were any. */
  private async sync(to: Instance, revision: number): Promise<string | undefined> {
    const inherited = this.received.get(this.gateId(to.pod))?.revision ?? 0;
    const state: Delivery = this.received.get(to.id) ?? { revision: inherited, tried: -1 };
    this.received.set(to.id, state);
    if (state.tried === revision) return undefined;
    state.tried = revision;
    const changes = this.journal.since(
      state.revision,
      (rule) => (this.copies(rule) || rule.command !== undefined) && (to.isGate || !restarts(rule)),
    );
    if (to.isGate) await runTool(to, ["touch", GATE_ENTERED]);
    state.isEntered = to.isGate;
    try {
      for (const [rule, paths] of changes) if (this.copies(rule)) await syncPaths(to, rule, paths);
    } finally {
      if (to.isGate) await runTool(to, ["touch", GATE_OPEN]);
    }
    state.revision = revision;
    state.isOpen = to.isGate;
    for (const [{ command }] of to.isGate ? [] : changes) if (command !== undefined) await this.runHook(to, command);
    return changes.length > 0 ? describe(changes) : undefined;
  }

  private async runHook(to: Instance, command: readonly string[]): Promise<void> {
    const { code, output } = await runIn(to, command);
    for (const line of output.split("\n")) if (line !== "") printLine(`${this.name} | ${plainLine(line)}`);
    if (code === 0) return;
    throw cliError("watch-failed", `the command of sync+exec exited with code ${code}`, {
      place: `pod/${to.pod.metadata.name}`,
      fix: "correct the file or the command, and save again",
    });
  }

  private readonly copies = (rule: WatchRule): boolean => rule.target !== undefined && !this.context.isMounted(rule);

  private gateId({ metadata }: Pod): string {
    return `${metadata.uid}/gate`;
  }

  private instances(): Instance[] {
    const { client } = this.context;
    return this.context.pods().flatMap((pod) => {
      const { labels, deletionTimestamp } = pod.metadata;
      const isOneOff = pod.spec.readinessGates?.some(({ conditionType }) => conditionType === ONE_OFF);
      if (labels?.[NAME_LABEL] !== this.rules[0]!.workload || deletionTimestamp !== undefined || isOneOff) return [];
      return [gateOf(this.name), this.name].flatMap((container) => {
        const { state, containerID = "" } = statusOfContainer({ pod, container }) ?? {};
        const isGate = container !== this.name;
        const id = isGate ? this.gateId(pod) : containerID;
        // A gate that has received its files is about to end.
        const hasPassed = isGate && this.received.get(id)?.isOpen === true;
        return state?.running === undefined || hasPassed ? [] : [{ client, pod, container, isGate, id }];
      });
    });
  }
}

/** For a file, its folder is kept, because tar cannot replace a mounted file. */
function keptPath({ path, target = "" }: WatchRule): string {
  return statSync(path, { throwIfNoEntry: false })?.isFile() && dirname(target) !== "/" ? dirname(target) : target;
}

function describe(changes: readonly (readonly [WatchRule, readonly string[]])[]): string {
  const [first = "", ...others] = new Set(changes.flatMap(([, paths]) => paths));
  return plainLine(relative(".", first) || ".") + (others.length > 0 ? ` and ${others.length} more` : "");
}
