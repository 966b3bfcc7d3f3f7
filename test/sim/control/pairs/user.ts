/** The user of a pair, who types the same commands in the simulation and on a real cluster. */
import { must } from "../../../guarantees/violation.ts";
import type { Pair } from "./edits.ts";
import type { Ledger } from "./ledger.ts";
import { violationsOf } from "./oracle.ts";
import { type Sentence, type Step, appliedBy } from "./step.ts";
import { MINUTE_MS, type Version, addressesOf, composeFile, namesOf } from "./versions.ts";

export interface Output {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** A cluster, and the folder of one project. Its visitors and pods are recorded in the ledger. */
export interface Terminal {
  readonly project: string;
  readonly ledger: Ledger;
  /** How long the cluster may take to follow the end of a command, or the time of a job. */
  readonly patienceMs: number;
  readonly now: () => number;
  readonly sleep: (ms: number) => Promise<void>;
  readonly writeFile: (text: string) => void;
  readonly tri: (args: readonly string[]) => Promise<Output>;
  readonly note: (line: string) => void;
}

/** How long visitors are watched after a command, at least. The drain of an old pod takes up to 2 s. */
const AFTERMATH_MS = 2500;
const POLL_MS = 500;

/** The commands that a message may name, in the order in which the user types them. */
const TYPED = ["why", "logs", "ps", "rollback", "up"];
/** These are only parsed. They need the backups of the whole cluster, or an image that the user has built. */
const NOT_TYPED = ["backup", "image"];

/** The lines of a plan that have no subject. An empty plan promises that nothing changes. */
const HEADINGS = /^(?:No changes\.|would roll back \S+ to revision \d+|)$/;

export const addressesIn = ({ first, second }: Pair): string[] => [
  ...new Set([...addressesOf(first).keys(), ...addressesOf(second).keys()]),
];

function sentencesOf({ stdout }: Output): Sentence[] {
  const lines = stdout.split("\n").filter((line) => !HEADINGS.test(line));
  return lines.map((line) => {
    const [subject = "", ...text] = line.split(": ");
    return { subject, text: text.join(": ") };
  });
}

const changesOf = ({ plan }: Step): Sentence[] => plan.filter(({ text }) => !text.startsWith("next run"));

function outcomeOf({ code, stdout, stderr }: Output): Step["outcome"] {
  if (code === 0) return "released";
  return /was rolled back to revision|nothing was applied/.test(stdout + stderr) ? "undone" : "stays";
}

export class User {
  /** The commands that `tri` has printed, without that word. The caller passes them to the parser. */
  readonly printed = new Set<string>();
  readonly steps: Step[] = [];
  private readonly terminal: Terminal;
  private readonly pair: Pair;

  constructor(terminal: Terminal, pair: Pair) {
    this.terminal = terminal;
    this.pair = pair;
  }

  /** Releases both versions, types the printed fixes, and rolls back. Throws a Violation. */
  async play(): Promise<void> {
    const { corrected, first, idleMs, keepsFailure, second } = this.pair;
    this.terminal.note(`pair: ${JSON.stringify(this.pair)}`);
    await this.up(first);
    await this.terminal.sleep(idleMs);
    await this.awaitJobs();
    await this.up(second, keepsFailure ? ["--no-rollback"] : []);
    await this.awaitJobs();
    await this.typeFixes();
    const isRepeated = this.applied === corrected;
    const changes = changesOf(await this.up(corrected));
    must(!isRepeated || changes.length === 0, `violated "an applied file is unchanged": ${JSON.stringify(changes)}`);
    if (second !== corrected) await this.awaitJobs();
    // The first version would lack a volume that a fix has deleted.
    const hasDeleted = this.steps.some(({ command }) => command.includes("--volumes"));
    if (!hasDeleted && changesOf(this.steps[1]!).length > 0)
      await this.rollBack([this.terminal.project, "--to-revision", "1"]);
  }

  private get applied(): Version {
    return this.steps.length === 0 ? {} : appliedBy(this.steps.at(-1)!);
  }

  /** Types each printed command once, also those that a fix prints. The user has corrected the file before. */
  private async typeFixes(): Promise<void> {
    const typed = new Set<string>();
    const rankOf = (command: string): number => TYPED.indexOf(command.split(" ")[0]!);
    for (;;) {
      const open = [...this.printed].filter((one) => !typed.has(one) && !NOT_TYPED.includes(one.split(" ")[0]!));
      const [command] = open.toSorted((a, b) => rankOf(a) - rankOf(b));
      if (command === undefined) return;
      must(rankOf(command) >= 0, `violated "a printed fix is accepted": the user cannot type \`tri ${command}\``);
      typed.add(command);
      const [name, ...args] = command.split(" ");
      if (name === "up") await this.up(this.pair.corrected, args);
      else if (name === "rollback") await this.rollBack(args);
      else {
        const { code, stderr } = await this.type([name!, ...args]);
        must(code === 0, `violated "a printed fix is accepted": tri ${command}: ${stderr}`);
      }
    }
  }

  private up(version: Version, flags: readonly string[] = []): Promise<Step> {
    const { project, writeFile } = this.terminal;
    writeFile(composeFile(project, version));
    const planned = flags.filter((flag) => flag !== "--no-rollback");
    return this.release(version, ["plan", "--remove-orphans", ...planned], ["up", "--remove-orphans", ...flags]);
  }

  /** The first version is the only good one to which a message can advise a return. */
  private rollBack(args: readonly string[]): Promise<Step> {
    return this.release(this.pair.first, ["rollback", ...args, "--dry-run"], ["rollback", ...args]);
  }

  private async release(to: Version, preview: readonly string[], args: readonly string[]): Promise<Step> {
    const { now, sleep } = this.terminal;
    const startedAt = now();
    const planned = await this.type(preview);
    const result = await this.type(args);
    const command = `tri ${args.join(" ")}`;
    must(planned.code === 0 || result.code !== 0, `violated "a plan is true": it has refused ${command}`);
    const outcome = planned.code === 0 ? outcomeOf(result) : "undone";
    const step = { command, from: this.applied, to, plan: sentencesOf(planned), outcome, startedAt, endedAt: now() };
    this.steps.push(step);
    await sleep(AFTERMATH_MS);
    await this.judge();
    return step;
  }

  private async type(args: readonly string[]): Promise<Output> {
    const { note, tri } = this.terminal;
    note(`$ tri ${args.join(" ")}`);
    const output = await tri(args);
    const text = output.stdout + output.stderr;
    note(`exit ${output.code}: ${text.trim()}`);
    for (const [, command] of text.matchAll(/`tri ([^`]+)`/g)) this.printed.add(command!);
    return output;
  }

  /** Waits until the next minute has begun, if the project has a job. */
  private async awaitJobs(): Promise<void> {
    const { now, sleep } = this.terminal;
    if (namesOf(this.applied, "job").length > 0) await sleep(MINUTE_MS - (now() % MINUTE_MS) + AFTERMATH_MS);
    await this.judge();
  }

  /** Throws if the last step still violates a rule once the cluster has had its time. */
  private async judge(): Promise<void> {
    const { ledger, now, patienceMs, sleep } = this.terminal;
    const { steps } = this;
    const deadline = now() + patienceMs;
    for (;;) {
      const violations = violationsOf({ ...steps.at(-1)!, ledger, now: now(), steps });
      if (violations.length === 0) return;
      must(now() < deadline, `${violations.join("; ")} (command ${steps.length}, ${steps.at(-1)!.command})`);
      await sleep(POLL_MS);
    }
  }
}
