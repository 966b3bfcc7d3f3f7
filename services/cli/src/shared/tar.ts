import { type Extract, extract } from "tar-stream";

/** Returns a parser of tar archives. It fails for a malformed size, for which tar-stream would wait without end. */
export function extractTar(): Extract {
  const entries = extract();
  entries.on("entry", ({ size }) => {
    if (!Number.isSafeInteger(size)) entries.destroy(new Error("a header has an invalid size"));
  });
  return entries;
}
