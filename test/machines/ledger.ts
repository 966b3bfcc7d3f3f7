/** A visitor outside the cluster who writes to ledger.sh, and records which writes were acknowledged. */
import { setTimeout as sleep } from "node:timers/promises";
import { within } from "../e2e/process.ts";
import type { Lab } from "./lab.ts";

const PAUSE_MS = 500;
const RESUME_MS = 420_000;

export class Ledger {
  /** The numbers of the acknowledged writes, which rise. */
  readonly acknowledged: number[] = [];
  readonly #lab: Lab;
  readonly #curl: (query: string | number) => string;
  readonly #writing: Promise<void>;
  #next = 1;
  #isStopped = false;
  #longestPauseMs = 0;

  /** Starts to write, one number at a time. `curl` returns a command that requests ledger.sh, in the lab's folder. */
  constructor(lab: Lab, curl: (query: string | number) => string) {
    this.#lab = lab;
    this.#curl = curl;
    this.#writing = this.#write();
  }

  /** Returns the response to a query of ledger.sh. */
  read(query: "rows" | "uploads" | "release"): Promise<string> {
    return within(RESUME_MS, `the ${query}`, () => this.#lab.ok(this.#request(query)));
  }

  /** Waits until a write that begins after this call is acknowledged. Returns its number. */
  nextWrite(): Promise<number> {
    const first = this.#next;
    return within(RESUME_MS, "a write", () => {
      const number = this.acknowledged.find((one) => one >= first);
      if (number === undefined) throw new Error(`none since number ${first} was acknowledged`);
      return number;
    });
  }

  /** Returns the acknowledged numbers that the shop lacks, up to a write that begins after this call. */
  async missing(kind: "rows" | "uploads"): Promise<number[]> {
    const last = await this.nextWrite();
    const stored = new Set((await this.read(kind)).split("\n").map(Number));
    return this.acknowledged.filter((number) => number <= last && !stored.has(number));
  }

  /** Describes the writes so far, with their longest pause since the last call. */
  summary(): string {
    const seconds = Math.round(this.#longestPauseMs / 1000);
    this.#longestPauseMs = 0;
    return `${this.acknowledged.length} writes acknowledged; they paused for up to ${seconds} s`;
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#writing;
  }

  #request(query: string | number): string {
    return `cd ${this.#lab.dir}; ${this.#curl(query)} --connect-timeout 3`;
  }

  async #write(): Promise<void> {
    let lastAt = performance.now();
    while (!this.#isStopped) {
      const number = this.#next++;
      const { code } = await this.#lab.run(`${this.#request(number)} -X POST`);
      if (code === 0) {
        this.acknowledged.push(number);
        this.#longestPauseMs = Math.max(this.#longestPauseMs, performance.now() - lastAt);
        lastAt = performance.now();
      }
      await sleep(PAUSE_MS);
    }
  }
}
