import { type KubeObject, servedForm } from "@trireme/api";
import type { Target } from "../request/request.ts";
import type { StoredObject } from "../request/stored-object.ts";

/** An API object encoded for a gRPC message: either JSON bytes, or a Struct that tools such as grpcurl can print. */
interface Encoded {
  readonly json: Buffer;
  readonly object: { [field: string]: unknown } | undefined;
}

const NOTHING = Buffer.alloc(0);

export function encode(value: unknown, readable: boolean): Encoded {
  const text = JSON.stringify(value);
  // The JSON round trip drops undefined fields, which a Struct cannot contain.
  if (readable) return { json: NOTHING, object: JSON.parse(text) as Encoded["object"] };
  return { json: Buffer.from(text), object: undefined };
}

/** Encodes an object in the served version. */
export function encodeServed(of: Target, object: KubeObject, readable: boolean): Encoded {
  return encode(servedForm(of.served ?? of.resource, object), readable);
}

/** Encodes a stored object, reusing its cached JSON if no conversion is needed. */
export function encodeStored({ served }: Target, state: StoredObject, readable: boolean): Encoded {
  if (served !== undefined) return encode(servedForm(served, state.object), readable);
  if (!readable) return { json: state.json, object: undefined };
  return { json: NOTHING, object: JSON.parse(state.json.toString()) as Encoded["object"] };
}
