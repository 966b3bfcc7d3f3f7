import { readFileSync } from "node:fs";
import { type Clock, type Cutoff, ignoringSync, repeat, tryParseJson } from "@trireme/base";
import { StateFile } from "./state-file.ts";

/** A crash loses at most this much running time, which only delays deletions. */
const SAVE_MS = 10 * 60_000;
/** Offsets that differ by less share a reading. */
const TOLERANCE_MS = 1000;
/** Each boot adds a reading. */
const MAX_READINGS = 400;

/** A clock showed the running time plus `offset`, last at the running time `at`. Both are in milliseconds. */
interface Reading {
  readonly offset: number;
  readonly at: number;
}

const isReading = (one: Partial<Reading> | null): one is Reading =>
  Number.isInteger(one?.offset) && Number.isInteger(one?.at);

export interface RetentionClockOptions {
  /** Keeps the readings across restarts. Its folder must exist. Without it, each start begins the periods anew. */
  readonly file: string | undefined;
  readonly clock: Clock;
  readonly log: { warn(message: string, keys: Record<string, unknown>): void };
}

/**
 * Measures retention periods in running time: the monotonic time of this process and its predecessors. A clock that is
 * ahead looks the same as a machine that was switched off, so neither shortens a period. See DESIGN.md.
 */
export class RetentionClock {
  private readonly options: RetentionClockOptions;
  private readonly stopping = new AbortController();
  private readonly file: StateFile | undefined;
  /** Both fields increase, since a lower offset replaces the earlier, higher ones. */
  private readonly readings: Reading[];
  /** The monotonic time at which the running time was 0. */
  private readonly origin: number;

  constructor(options: RetentionClockOptions) {
    const { clock, file } = options;
    const saved = tryParseJson((file && ignoringSync("ENOENT", () => readFileSync(file, "utf8"))) ?? "");
    this.options = options;
    this.file = file === undefined ? undefined : new StateFile(file);
    this.readings = Array.isArray(saved) && saved.every(isReading) ? saved : [];
    this.origin = clock.monotonic() - (this.readings.at(-1)?.at ?? 0);
    this.observe(clock.now());
  }

  start(): void {
    void this.save();
    repeat(
      this.options.clock,
      this.stopping.signal,
      () => SAVE_MS,
      () => this.save(),
    );
  }

  stop(): Promise<void> {
    this.stopping.abort();
    return this.save();
  }

  /** Returns a time that no clock has been behind during the last `periodMs`, or 0 if less running time has passed. */
  readonly cutoff: Cutoff = (periodMs) => {
    this.observe(this.options.clock.now());
    const start = this.readings.at(-1)!.at - periodMs;
    return start < 0 ? 0 : start + this.readings.find(({ at }) => at >= start)!.offset;
  };

  /** Records the time that a clock shows now. Call it for other machines whose timestamps this process expires. */
  observe(time: number): void {
    const { readings } = this;
    const at = Math.floor(this.options.clock.monotonic() - this.origin);
    let offset = Math.floor(time) - at;
    const replaced = readings.findIndex((one) => one.offset > offset - TOLERANCE_MS);
    if (replaced !== -1) offset = Math.min(offset, readings.splice(replaced)[0]!.offset);
    readings.push({ offset, at });
    if (readings.length > MAX_READINGS) readings.splice(0, 2, { offset: readings[0]!.offset, at: readings[1]!.at });
  }

  private async save(): Promise<void> {
    const { clock, log } = this.options;
    this.observe(clock.now());
    await this.file
      ?.save(JSON.stringify(this.readings))
      .catch((err: unknown) => log.warn("failed to save the retention clock", { err }));
  }
}
