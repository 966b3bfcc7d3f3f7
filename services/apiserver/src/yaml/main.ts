/** Child process that parses YAML and large JSON, started by `yaml-process.ts`. */
import { errorFrom } from "@trireme/base";
import { readDocuments } from "./read-documents.ts";
import { readJson } from "./read-json.ts";
import { serveJobs } from "./serve-jobs.ts";

/**
 * The JSON output may be this much longer than the text, to allow for added quotes and braces. A limit is needed
 * because aliases and escapes expand the text, and the server has to parse the result.
 */
const MAX_GROWTH = 4 * 1024 * 1024;

serveJobs((text: string) => {
  try {
    const documents = readJson(text) ?? readDocuments(text);
    const json = JSON.stringify(documents);
    if (json.length > text.length + MAX_GROWTH)
      throw new Error("its aliases make it too large; write the object without them");
    return { json, values: countValues(documents) };
  } catch (thrown) {
    return { problem: errorFrom(thrown).message };
  }
});

function countValues(value: unknown): number {
  if (typeof value !== "object" || value === null) return 1;
  return Object.values(value).reduce((sum: number, inner) => sum + countValues(inner), 1);
}
