import { terminationFile } from "../../model/termination-file.ts";
import { readLog } from "./log-reader.ts";

/** Size limits for a termination message that is read from the log, as in kubelet. */
const LINES = 80;
const BYTES = 2048;

/** Reads files from a pod's directory, such as termination messages. */
export interface PodFileReader {
  readFile(uid: string, name: string): Promise<string>;
}

/**
 * Reads an exited container's termination message from its termination file, falling back to the tail of its log.
 * `logPath` is empty unless `terminationMessagePolicy` allows that fallback.
 */
export async function readTerminationMessage(
  files: PodFileReader,
  uid: string,
  container: { readonly name: string; readonly attempt: number },
  logPath: string,
): Promise<string> {
  const message = await files.readFile(uid, terminationFile(container.name, container.attempt));
  return message !== "" || logPath === "" ? message : endOfLog(logPath);
}

async function endOfLog(path: string): Promise<string> {
  let end: Buffer = Buffer.alloc(0);
  const options = { follow: false, timestamps: false, tailLines: LINES };
  try {
    for await (const chunk of readLog(path, options, () => true, new AbortController().signal)) {
      end = Buffer.concat([end, chunk]).subarray(-BYTES);
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
  }
  return end.toString("utf8");
}
