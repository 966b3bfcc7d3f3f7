import { type Extract, type Header, extract } from "tar-stream";
import { decodeName } from "./file-names.ts";

const PAX_NAME = /(?:^|\n)\d+ (?:link)?path=([^]*?)(?=\n\d+ |\n$)/g;

/**
 * Returns a parser of tar archives. It fails for a malformed size, for which tar-stream would wait without end. Its
 * headers keep the bytes of names in Latin-1, so a name that may not be ASCII must be read with {@link namesOf}.
 */
export function extractTar(): Extract {
  // The types of tar-stream lack this option.
  const entries = extract({ filenameEncoding: "latin1" } as object);
  checkPaxNames(entries);
  entries.on("entry", ({ size }) => {
    if (!Number.isSafeInteger(size)) entries.destroy(new Error("a header has an invalid size"));
  });
  return entries;
}

/** Returns the name of an entry, and the target of its link or "". Throws if either is not UTF-8. */
export function namesOf({ linkname, name, pax }: Header): { readonly name: string; readonly linkname: string } {
  const { linkpath, path } = (pax ?? {}) as { path?: string; linkpath?: string };
  return { name: path || decodeLatin1(name), linkname: linkpath || decodeLatin1(linkname ?? "") };
}

const decodeLatin1 = (name: string): string => decodeName(Buffer.from(name, "latin1"));

/** tar-stream decodes PAX records as UTF-8 despite `filenameEncoding`. Only this private method has their bytes. */
function checkPaxNames(entries: Extract): void {
  const method = "_decodeLongHeader";
  const decode = (Reflect.get(entries, method) as (bytes: Buffer) => void).bind(entries);
  Reflect.set(entries, method, (bytes: Buffer) => {
    for (const [, name] of bytes.toString("latin1").matchAll(PAX_NAME)) decodeLatin1(name!);
    decode(bytes);
  });
}
