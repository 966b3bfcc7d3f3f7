import type { TxnRequest, WatchEvent } from "@trireme/store-client";
import type { ClientCommand } from "@trireme/contracts";
import { REGISTRY_PREFIX } from "./keys.ts";

/** The user and time of a write. Its transaction stores them, so that all servers record the same. */
export interface Author {
  readonly user: string;
  readonly bySystem: boolean;
  readonly time: number;
  readonly command?: ClientCommand | undefined;
}

/** A transaction whose receipt (see `applied-once.ts`) contains its author. */
export interface AuthoredTxn extends TxnRequest {
  readonly author?: Author | undefined;
}

/** Prefix of the receipts with an author. The watch cache receives them, and no release parses them as objects. */
export const AUTHORED_RECEIPT_PREFIX = `${REGISTRY_PREFIX}receipt-`;

/** A receipt is a request ID. An author follows as time (6 bytes), `bySystem` (1 byte) and user name. */
export const RECEIPT_ID_BYTES = 14;
const SYSTEM_AT = RECEIPT_ID_BYTES + 6;
const USER_AT = SYSTEM_AT + 1;

/** In place of `bySystem`: a user whose name follows a line with the id of a command, and one with its name. */
const WITH_COMMAND = 2;

const MAX_USER_CHARACTERS = 256;

/** Resources that hold no desired state. The history omits them. */
export const UNRECORDED: ReadonlySet<string> = new Set([
  "coordination.k8s.io/leases",
  "core/endpoints",
  "discovery.k8s.io/endpointslices",
  "networking.k8s.io/ipaddresses",
  "trireme.dev/healthreports",
  "trireme.dev/projectbackups",
  "trireme/credentials",
]);

/** Returns the value of a receipt with an author. */
export function withAuthor(id: Uint8Array, { user, bySystem, time, command }: Author): Buffer {
  const lines = command === undefined || bySystem ? "" : `${command.id}\n${command.name}\n`;
  const name = lines + user.slice(0, MAX_USER_CHARACTERS);
  const value = Buffer.allocUnsafe(USER_AT + Buffer.byteLength(name));
  value.set(id);
  value.writeUIntBE(Math.floor(time), RECEIPT_ID_BYTES, 6);
  value[SYSTEM_AT] = lines === "" ? Number(bySystem) : WITH_COMMAND;
  value.write(name, USER_AT);
  return value;
}

/** Returns the authors of watch events by revision. */
export function authorsOf(events: readonly WatchEvent[]): ReadonlyMap<number, Author> {
  const authors = new Map<number, Author>();
  for (const { kv } of events) {
    if (!kv.key.startsWith(AUTHORED_RECEIPT_PREFIX) || kv.value.length < USER_AT) continue;
    const value = Buffer.from(kv.value.buffer, kv.value.byteOffset, kv.value.length);
    const time = value.readUIntBE(RECEIPT_ID_BYTES, 6);
    const lines = value.toString("utf8", USER_AT).split("\n");
    const command = value[SYSTEM_AT] === WITH_COMMAND ? { id: lines.shift()!, name: lines.shift()! } : undefined;
    authors.set(kv.modRevision, { user: lines.join("\n"), bySystem: value[SYSTEM_AT] === 1, time, command });
  }
  return authors;
}
