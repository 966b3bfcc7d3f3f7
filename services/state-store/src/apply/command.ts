import { assert } from "@trireme/base";
import { asBuffer, serialize } from "@trireme/proto/bytes";
import type * as mvcc from "@trireme/mvcc";
import { Command as WireCommand } from "@trireme/proto/trireme/store/v1/command";
import { type Entry, decodeConfChange } from "@trireme/raft";
import { type Request, toCommand } from "./convert.ts";

/** Entry data layout: version (u8) | proposer instance ID (8 bytes) | request counter (u48) | Command. */
const VERSION = 1;
const INSTANCE_BYTES = 8;
const HEADER_BYTES = 1 + INSTANCE_BYTES + 6;

/** Identifies a proposal: a random ID of the proposing process, and a counter. */
export interface RequestId {
  readonly instance: Buffer;
  readonly counter: number;
}

/** Encodes a request as log entry data, in pooled memory. */
export function encodeCommand(id: RequestId, request: Request): Buffer {
  const body = serialize(WireCommand, { command: request });
  const data = Buffer.allocUnsafe(HEADER_BYTES + body.length);
  data[0] = VERSION;
  id.instance.copy(data, 1);
  data.writeUIntBE(id.counter, 1 + INSTANCE_BYTES, 6);
  data.set(body, HEADER_BYTES);
  return data;
}

/** The encoded command of an entry. Configuration changes carry it as their context. Undefined when there is none. */
export function payloadOf(entry: Entry): Uint8Array | undefined {
  if (entry.type === "normal") return entry.data;
  if (entry.type === "empty") return undefined;
  const { context } = decodeConfChange(entry.data);
  return context.length === 0 ? undefined : context;
}

/** Returns the entry's request counter if `instance` proposed it, otherwise undefined. */
export function counterOf(data: Uint8Array, instance: Buffer): number | undefined {
  const bytes = asBuffer(data);
  if (bytes.compare(instance, 0, INSTANCE_BYTES, 1, 1 + INSTANCE_BYTES) !== 0) return undefined;
  return bytes.readUIntBE(1 + INSTANCE_BYTES, 6);
}

/**
 * Returns the command of a log entry, or undefined if the entry has none or must be ignored (see {@link isVoid}).
 * Asserts on invalid data, which {@link encodeCommand} never produces.
 */
export function decodeCommand(entry: Entry): mvcc.Command | undefined {
  const data = payloadOf(entry);
  if (data === undefined) return undefined;
  assert(data[0] === VERSION, `unsupported entry version ${data[0]}`);
  const { command } = WireCommand.decode(asBuffer(data).subarray(HEADER_BYTES));
  assert(command !== undefined, "unsupported command in a log entry");
  return isVoid(command, entry.term) ? undefined : toCommand(command);
}

/**
 * Whether a lease command is from a deposed leader and must be ignored: its proposal may have been forwarded to the
 * next leader, which has extended the lease. The entry then has a later term than the command (B18).
 */
function isVoid(command: Request, term: number): boolean {
  if (command.$case === "leaseCheckpoint") return command.value.term !== BigInt(term);
  return (
    command.$case === "leaseRevoke" &&
    command.value.expiredInTerm !== 0n &&
    command.value.expiredInTerm !== BigInt(term)
  );
}
