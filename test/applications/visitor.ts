import { sleep } from "@trireme/base";
import { expectThat, within } from "../e2e/process.ts";
import type { Application } from "./application.ts";
import type { Browser } from "./browser.ts";

const PAUSE_MS = 1_000;
const OUTAGE_MS = 420_000;
/** How long an acknowledged write may take to become visible, as behind a queue. */
const VISIBLE_MS = 90_000;

/** A period, in the milliseconds of `performance.now()`. */
export interface Period {
  readonly from: number;
  readonly to: number;
}

/** An acknowledged write, from its first request to its last response. */
export interface Write extends Period {
  readonly word: string;
}

/** Logs in, writes once a second, and keeps a record of what the application has acknowledged. */
export class Visitor {
  /** The addresses of the site. After a failure the visitor tries the next, as if DNS had changed at once. */
  addresses: readonly string[];
  readonly #application: Application;
  readonly #writer: Browser;
  readonly #reader: Browser;
  readonly #writes: Write[] = [];
  readonly #failures: { readonly at: number; readonly message: string }[] = [];
  /** The words that a restore or `max_loss` has discarded. */
  readonly #discarded = new Set<string>();
  readonly #running: Promise<void>;
  #isStopped = false;

  constructor(application: Application, writer: Browser, reader: Browser) {
    this.addresses = [writer.address];
    this.#application = application;
    this.#writer = writer;
    this.#reader = reader;
    this.#running = this.#run();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  /** Waits for a write that begins after this call. */
  nextWrite(timeoutMs = OUTAGE_MS): Promise<Write> {
    const now = performance.now();
    return within(timeoutMs, "a write", () => {
      const last = this.#writes.at(-1);
      expectThat(last !== undefined && last.from > now, this.#failures.at(-1)?.message ?? "no response");
      return last;
    });
  }

  /** Returns the newly missing writes. Throws if one of them is outside of the period `mayLose`, or in `safePlace`. */
  async verify(mayLose?: Period, safePlace?: string): Promise<readonly Write[]> {
    await this.nextWrite();
    const expected = this.#writes.filter(({ word }) => !this.#discarded.has(word));
    const isExcused = ({ from, to }: Write): boolean => mayLose !== undefined && to > mayLose.from && from < mayLose.to;
    const lost = await within(VISIBLE_MS, "all acknowledged writes", async () => {
      const places = Object.entries(await this.#read());
      const missing = places.flatMap(([place, text]) =>
        expected.filter(({ word }) => !text.includes(word)).map((write) => ({ place, write })),
      );
      const unexcused = missing.filter(({ place, write }) => place === safePlace || !isExcused(write));
      expectThat(unexcused.length === 0, unexcused.map(({ place, write }) => `no ${write.word} in ${place}`).join());
      return [...new Set(missing.map(({ write }) => write))];
    });
    for (const { word } of lost) this.#discarded.add(word);
    return lost;
  }

  /** Returns the errors of the writes that fail during an action, if each request has 30 s and is never repeated. */
  async failuresDuring(action: () => Promise<unknown>): Promise<string[]> {
    this.#writer.isPatient = true;
    try {
      const { from } = await this.nextWrite();
      await action();
      await this.nextWrite();
      return this.#failures
        .filter(({ at }) => at > from)
        .map(({ at, message }) => `after ${Math.round((at - from) / 1000)} s: ${message}`);
    } finally {
      this.#writer.isPatient = false;
    }
  }

  /** Describes what the visitor has got since a time. The downtime is the longest wait between two writes. */
  summary(since: number): string {
    const times = this.#writes.map(({ to }) => to);
    const waits = times.flatMap((time, index) => (time > since && index > 0 ? [time - times[index - 1]!] : []));
    const failures = this.#failures.filter(({ at }) => at > since).length;
    const downtime = ((Math.max(PAUSE_MS, ...waits) - PAUSE_MS) / 1000).toFixed(1);
    const totals = `${times.length} acknowledged so far, ${this.#discarded.size} discarded`;
    return `${failures} writes failed, longest wait ${downtime} s; ${totals}`;
  }

  async #read(): ReturnType<Application["read"]> {
    this.#reader.address = this.#writer.address;
    await this.#logIn(this.#reader);
    return this.#application.read(this.#reader);
  }

  #logIn(browser: Browser): Promise<void> {
    browser.clearSession();
    return this.#application.logIn(browser);
  }

  async #run(): Promise<void> {
    let hasSession = false;
    for (let attempt = 1; !this.#isStopped; attempt++) {
      const word = `entry${String(attempt).padStart(5, "0")}`;
      const from = performance.now();
      try {
        if (!hasSession) await this.#logIn(this.#writer);
        hasSession = true;
        await this.#application.write(this.#writer, word);
        this.#writes.push({ word, from, to: performance.now() });
      } catch (error) {
        this.#failures.push({ at: performance.now(), message: (error as Error).message });
        this.#writer.address = this.addresses[this.#failures.length % this.addresses.length]!;
        hasSession = false;
      }
      await sleep(PAUSE_MS);
    }
  }
}
