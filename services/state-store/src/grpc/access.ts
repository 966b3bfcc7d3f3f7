import { inRange } from "@trireme/mvcc";
import { type TlsCall, certificateOfCall } from "@trireme/pki";
import type * as rpc from "@trireme/proto/etcdserverpb/rpc";
import { API_KEYS, type Request, toKey } from "../apply/convert.ts";
import { serverError } from "../errors.ts";

/** The role of a client, from its certificate. */
export type Role = "apiserver" | "operator";

/** Maps a certificate subject's organization to a role. */
const ROLES: ReadonlyMap<string, Role> = new Map([
  ["trireme:apiservers", "apiserver"],
  ["trireme:operators", "operator"],
]);

/** Returns the caller's role; throws "permission denied" if its certificate has none. */
export function roleOf(call: TlsCall): Role {
  const organisations: unknown = certificateOfCall(call)?.subject.O;
  for (const organisation of Array.isArray(organisations) ? organisations : [organisations]) {
    const role = ROLES.get(organisation as string);
    if (role !== undefined) return role;
  }
  throw serverError("permissionDenied");
}

/** Throws unless the role may execute the request, including nested operations. */
export function checkWrite(role: Role, request: Request): void {
  if (role === "apiserver") return;
  switch (request.$case) {
    case "put":
      checkKeys(toKey(request.value.key), "");
      return;
    case "deleteRange":
      checkKeys(toKey(request.value.key), toKey(request.value.rangeEnd));
      return;
    case "txn":
      checkTxn(request.value);
      return;
    default:
      // Operators may compact the history and manage members and alarms. Keys attached to a revoked lease are checked
      // when the revocation is applied.
      return;
  }
}

function checkTxn(txn: rpc.TxnRequest): void {
  for (const { request } of [...txn.success, ...txn.failure]) {
    if (request?.$case === "requestPut") checkKeys(toKey(request.value.key), "");
    if (request?.$case === "requestDeleteRange") checkKeys(toKey(request.value.key), toKey(request.value.rangeEnd));
    if (request?.$case === "requestTxn") checkTxn(request.value);
  }
}

/** Throws when the range includes API objects. */
function checkKeys(key: string, rangeEnd: string): void {
  const touches =
    inRange(key, API_KEYS.key, API_KEYS.rangeEnd) ||
    (rangeEnd !== "" && key < API_KEYS.rangeEnd && (rangeEnd === "\0" || rangeEnd > API_KEYS.key));
  if (touches) throw serverError("permissionDenied");
}
