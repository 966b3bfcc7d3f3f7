import { TriremeError, isRecord } from "@trireme/base";
import type { HostProof, IdentityRequests, JoinRequest } from "@trireme/pki";

/** Parses a join request. Throws BadRequest. */
export function parseJoinRequest(body: unknown): JoinRequest {
  const from = objectOf(body, "the body");
  const role = textOf(from, "role");
  if (role !== "server" && role !== "node") throw new TriremeError("BadRequest", 'role must be "server" or "node"');
  const replace = from["replace"] === undefined ? {} : { replace: textOf(from, "replace") };
  return {
    token: textOf(from, "token"),
    role,
    name: textOf(from, "name"),
    address: textOf(from, "address"),
    host: textOf(from, "host"),
    ...replace,
    storageFormat: Number(from["storageFormat"]) || 0,
    ...parseRenewal(from),
  };
}

export function parseRenewal(body: unknown): IdentityRequests {
  const from = objectOf(body, "the body");
  return { certificates: textsOf(from, "certificates"), bus: textsOf(from, "bus") };
}

/** Parses a renewal that is signed with a host key. Throws BadRequest. */
export function parseHostRenewal(body: unknown): HostProof & { readonly name: string } {
  const from = objectOf(body, "the body");
  const text = (field: string): string => textOf(from, field);
  return { name: text("name"), message: text("message"), hostKey: text("hostKey"), signature: text("signature") };
}

/** Parses the signed message of a node that changes its address. Throws BadRequest. */
export function parseMove(body: unknown): IdentityRequests & { readonly address: string } {
  return { address: textOf(objectOf(body, "the message"), "address"), ...parseRenewal(body) };
}

type Fields = Readonly<Record<string, unknown>>;

function objectOf(value: unknown, what: string): Fields {
  if (isRecord(value)) return value;
  throw new TriremeError("BadRequest", `${what} must be a JSON object`);
}

function textOf(from: Fields, field: string): string {
  const value = from[field];
  if (typeof value === "string" && value !== "") return value;
  throw new TriremeError("BadRequest", `${field} must be a non-empty string`);
}

function textsOf(from: Fields, field: string): Record<string, string> {
  const fields = objectOf(from[field] ?? {}, field);
  return Object.fromEntries(Object.keys(fields).map((name) => [name, textOf(fields, name)]));
}
