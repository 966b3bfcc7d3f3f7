/** Worker thread that parses YAML, started by `yaml-thread.ts`. */
import { parentPort } from "node:worker_threads";
import { errorFrom } from "@trireme/base";
import { readDocuments } from "./read-documents.ts";

/**
 * Maximum length of the returned JSON: twice the largest body, since quotes and braces are added. Aliases can multiply
 * a string a hundred times, and the server's own thread parses the result.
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
