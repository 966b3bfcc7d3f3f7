import type { CallError } from "../guarantees/outcome.ts";
import type { Metadata } from "@grpc/grpc-js";
import type { Machine } from "./machine.ts";
import { world } from "./world/world.ts";

export type CallResult<A> = { readonly response: A; readonly error?: undefined } | { readonly error: CallError };

/** Runs a unary call. The promise never rejects. */
export function call<A>(
  run: (done: (error: CallError | null, response: A) => void) => unknown,
): Promise<CallResult<A>> {
  return new Promise((resolve) => {
    run((error, response) => resolve(error === null ? { response } : { error }));
  });
}

/** The simulated gRPC ignores metadata. */
const NO_METADATA = {} as Metadata;

/** Returns the metadata and call options for a unary call with the given timeout. */
export function withTimeout(ms: number): [Metadata, { deadline: number }] {
  return [NO_METADATA, { deadline: Date.now() + ms }];
}

export function clientOf<C>(type: new (address: string, credentials: never) => C, machine: Machine): C {
  return new type(machine.clientAddress, undefined as never);
}

/** Sleeps in virtual time, unaffected by any machine's clock, pauses or crashes. */
export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => {
    world.schedule(ms, resolve);
  });
}
