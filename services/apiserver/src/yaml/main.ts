/** Worker thread that parses YAML, started by `yaml-thread.ts`. */
import { parentPort } from "node:worker_threads";
import { errorFrom } from "@trireme/base";
import { readDocuments } from "./read-documents.ts";

/**
 * Maximum length of the JSON output: twice the body limit, to allow for added quotes and braces. A limit is needed
 * because aliases and escapes expand the text, and the main thread has to parse the result.
 */
const MAX_JSON_LENGTH = 6 * 1024 * 1024;

parentPort!.on("message", (text: string) => {
  try {
    const json = JSON.stringify(readDocuments(text));
    if (json.length > MAX_JSON_LENGTH) throw new Error("its aliases make it too large; write the object without them");
    parentPort!.postMessage({ json });
  } catch (thrown) {
    parentPort!.postMessage({ problem: errorFrom(thrown).message });
  }
});
