import { createHash } from "node:crypto";
import { type KubeObject, type Resource, apiVersionOf } from "@trireme/api";
import { type Clock, TriremeError } from "@trireme/base";
import type { TimeSlice } from "@trireme/overload";
import type { Conversions } from "../storage/conversions.ts";

/** Maximum time that one write waits for external calls; equal to the request timeout. */
const MAX_WAIT_MS = 60_000;

/** A call to another server, such as an admission webhook. */
export interface ExternalCall<T> {
  /** Identifies the callee and the request. It is compared as JSON. */
  readonly key: unknown;
  readonly run: () => Promise<T>;
}

/** Objects that are about to be read in `version`. */
export interface Versioned {
  readonly version: Resource;
  readonly objects: readonly (KubeObject | undefined)[];
}

/**
 * The webhook calls of one write. Their results are cached, so a retry repeats a call only if its request has changed.
 * A write must await each operation before it starts the next.
 */
export class ExternalCalls {
  /** Set while the write holds a queue slot. Releases the slot until `calls` has resolved, then acquires it again. */
  withoutSlot: ((calls: Promise<unknown>) => Promise<void>) | undefined;
  private readonly results = new Map<string, Promise<unknown>>();
  private readonly clock: Clock;
  private readonly conversions: Conversions;
  private readonly slice: TimeSlice;
  private readonly deadline: number;

  constructor(clock: Clock, conversions: Conversions, slice: TimeSlice) {
    this.clock = clock;
    this.conversions = conversions;
    this.slice = slice;
    this.deadline = clock.monotonic() + MAX_WAIT_MS;
  }

  /** Whether the write has taken longer than the request timeout. */
  isOverdue(): boolean {
    return this.clock.monotonic() >= this.deadline;
  }

  /** Performs calls concurrently and returns their results in order. Throws Timeout. */
  async all<T>(calls: readonly ExternalCall<T>[]): Promise<T[]> {
    const keyed = calls.map(({ key, run }) => ({ hash: hashJson(key), run }));
    const missing = keyed.filter(({ hash }) => !this.results.has(hash));
    if (missing.length > 0) {
      if (this.isOverdue()) {
        throw new TriremeError("Timeout", `admission did not complete within ${MAX_WAIT_MS / 1000} s`);
      }
      const settled = Promise.allSettled(missing.map(({ hash, run }) => this.results.set(hash, run()).get(hash)!));
      await (this.withoutSlot?.(settled) ?? settled);
      this.slice.restart();
    }
    return Promise.all(keyed.map(({ hash }) => this.results.get(hash) as Promise<T>));
  }

  /**
   * Calls the conversion webhook of a version, after which `servedForm` and `toStored` can convert the objects to it.
   * Returns undefined if no call is needed.
   */
  convert({ version, objects }: Versioned): Promise<void> | undefined {
    const webhook = version.custom?.webhook;
    if (webhook === undefined) return undefined;
    const apiVersion = apiVersionOf(version);
    const own = objects.filter((object): object is KubeObject => object?.kind === version.kind);
    return this.conversions.prepare(webhook, own, apiVersion, async (batch, run) => {
      const [converted] = await this.all([{ key: [webhook.id, apiVersion, batch], run }]);
      return converted!;
    });
  }
}

export function hashJson(value: unknown): string {
  return createHash("sha256").update(JSON.stringify(value)).digest("base64");
}

const external = new WeakSet<Error>();

/** Marks an error as an external server's decision, so that it is not retried with newer state. */
export function decidedElsewhere<T extends Error>(error: T): T {
  external.add(error);
  return error;
}

export function isDecidedElsewhere(thrown: unknown): boolean {
  return thrown instanceof Error && external.has(thrown);
}
