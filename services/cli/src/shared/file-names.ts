/** File names are bytes, and the CLI handles them as text. */
import { isUtf8 } from "node:buffer";
import { cliError } from "./errors/problem.ts";

/**
 * Decodes a path or the target of a link. Throws if it is not UTF-8, since the file would arrive under another name,
 * which may also be that of a second file.
 */
export function decodeName(bytes: Buffer): string {
  const name = bytes.toString();
  if (isUtf8(bytes)) return name;
  throw cliError("copy-failed", `the name ${JSON.stringify(name)} is not valid UTF-8`, { fix: "rename the file" });
}
