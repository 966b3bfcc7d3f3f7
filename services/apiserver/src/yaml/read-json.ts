import { parseJson, tryParseJson } from "@trireme/base";
import { repeatedJsonKeys } from "./json-keys.ts";
import type { YamlDocument } from "./read-documents.ts";

/** Like `readDocuments`, but much faster. Returns undefined unless the text is one JSON object. */
export function readJson(text: string): YamlDocument[] | undefined {
  const value = text.trimStart().startsWith("{") ? tryParseJson(text, parseJson) : undefined;
  if (value === undefined) return undefined;
  return [{ value, repeated: Array.from(repeatedJsonKeys(text), (path) => `duplicate field "${path}"`) }];
}
