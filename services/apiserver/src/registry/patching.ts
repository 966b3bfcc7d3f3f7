import type { Message } from "@trireme/api";
import { jsonMergePatch, jsonPatch, strategicMergePatch } from "@trireme/api-machinery";
import { TriremeError } from "@trireme/base";
import type { PatchType } from "../request/request.ts";

export const PATCH_MEDIA_TYPES: Readonly<Record<string, PatchType>> = {
  "application/json-patch+json": "json",
  "application/merge-patch+json": "merge",
  "application/strategic-merge-patch+json": "strategic",
  "application/apply-patch+yaml": "apply",
};

/** Applies a JSON, merge or strategic patch. The result is not validated. */
export function patched(schema: Message, current: unknown, type: Exclude<PatchType, "apply">, body: unknown): unknown {
  switch (type) {
    case "json":
      if (!Array.isArray(body)) throw new TriremeError("BadRequest", "a JSON patch must be a list of operations");
      return jsonPatch(current, body);
    case "merge":
      return jsonMergePatch(current, mustBeObject(body));
    case "strategic":
      return strategicMergePatch(schema, current, mustBeObject(body));
  }
}

function mustBeObject(body: unknown): object {
  if (typeof body === "object" && body !== null && !Array.isArray(body)) return body;
  throw new TriremeError("BadRequest", "the patch must be an object");
}
