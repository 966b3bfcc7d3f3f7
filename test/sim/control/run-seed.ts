import { crc32 } from "node:zlib";
import { createPrng } from "@trireme/base";
import type { VirtualTime } from "@trireme/simulator";
import { Coverage } from "../coverage.ts";
import type { SeedReport } from "../seed-report.ts";
import { NO_FAULTS, PROFILES, type Profile, profileOf } from "./profiles.ts";
import { Run } from "./run.ts";
import { generateScenario } from "./scenario.ts";

/** Number of trailing log lines to print with a violation. */
const LAST_LINES = 60;

const setup = new Run({ seed: 0, objects: [], profile: NO_FAULTS, count() {}, note() {} });
export const objects = await setup.time.run(setup.initialObjects());

/** Receives the log and the counts of one seed. */
export interface Recorder {
  readonly coverage: Coverage<string>;
  readonly note: (line: string) => void;
  /** Advances `time` until `work` has settled. */
  readonly advance: <T>(time: VirtualTime, work: Promise<T>) => Promise<T>;
}

/** Runs a seed. Throws at a violation. */
export type PlaySeed = (seed: number, recorder: Recorder) => Promise<void>;

/** Runs the scenario of a seed without faults, and then with them. */
export const playSeed: PlaySeed = async (seed, { coverage, note, advance }) => {
  const name = profileOf(seed);
  // A restart after every write is expensive, so that profile gets the smallest scenarios.
  const rounds = generateScenario(createPrng(seed), name === "crashes" ? 1 : 2);
  const play = (profile: Profile, expected?: readonly string[][]): Promise<string[][]> => {
    note(expected === undefined ? "run without faults" : `run with the profile ${name}`);
    const run = new Run({ seed, objects, profile, note, count: (what) => coverage.add(what) });
    return advance(run.time, run.play(rounds, expected));
  };
  await play(PROFILES[name], await play(NO_FAULTS));
  // Check that the relay ran: informers fall back to watches, so its absence would go unnoticed.
  if (name === "events" && coverage.count("events lost") === 0) throw new Error("the relay published no events");
};

/** Returns the report of a seed. `show` receives the log lines. */
export async function runSeed(play: PlaySeed, seed: number, show?: (line: string) => void): Promise<SeedReport> {
  const cpu = process.cpuUsage();
  const coverage = new Coverage<string>([]);
  const lines: string[] = [];
  const note = (line: string): void => {
    show?.(line);
    lines.push(line);
  };
  let steps = 0;
  let failure: SeedReport["failure"];
  try {
    await play(seed, { coverage, note, advance: (time, work) => time.run(work).finally(() => (steps += time.steps)) });
  } catch (thrown) {
    const { message, stack = "" } = thrown as Error;
    failure = { message, stack, lines: lines.slice(-LAST_LINES) };
  }
  const { user, system } = process.cpuUsage(cpu);
  const trace = crc32(lines.join("\n")).toString(16).padStart(8, "0");
  return { seed, failure, counts: coverage.counts(), trace, steps, undecided: 0, cpuSeconds: (user + system) / 1e6 };
}
