import { HTTP_STATUS, shorten } from "@trireme/api";
import { ApplyFailure, type ObjectRef } from "@trireme/proto/trireme/api/v1/manifest";
import type { ManifestError } from "../apply/plan.ts";
import type { NamedTarget } from "../request/request.ts";

/** Messages are shortened to the first of these lengths with which all errors fit. */
const MESSAGE_LENGTHS = [1024, 256, 128];

export function referenceTo({ resource, served = resource, namespace = "", name }: NamedTarget): ObjectRef {
  return { resource: { group: served.group, version: served.version, resource: served.resource }, namespace, name };
}

/** Encodes the detail of a failed apply in at most `maxBytes`. The lists are cut, and their counts stay exact. */
export function encodeFailure({ errors, written }: ManifestError, maxBytes: number): Buffer {
  const failure = ApplyFailure.fromPartial({ errorCount: errors.length, writtenCount: written.length });
  const encoded = (): Buffer => Buffer.from(ApplyFailure.encode(failure).finish());
  for (const length of MESSAGE_LENGTHS) {
    failure.errors = errors.map(({ index, object, target, error: { code, message } }) => ({
      index,
      object: target ? referenceTo(target) : { resource: undefined, namespace: "", name: object.metadata.name },
      error: { reason: code, code: HTTP_STATUS[code], message: shorten(message, length).toWellFormed() },
    }));
    if (encoded().length <= maxBytes) break;
  }
  while (failure.errors.length > 0 && encoded().length > maxBytes) failure.errors.pop();
  for (const { target } of written) {
    failure.written.push(referenceTo(target));
    if (encoded().length <= maxBytes) continue;
    failure.written.pop();
    break;
  }
  return encoded();
}
