import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { type Entries, type Entry, decode, encode } from "./entries.ts";
import { surveyFolder } from "./folder.ts";

let work: string;
beforeEach(() => {
  work = fs.mkdtempSync(join(tmpdir(), "tri-entries-"));
});
afterEach(() => fs.rmSync(work, { recursive: true }));

/** Decodes the archive that GNU tar makes of a file and a symbolic link with these bytes as name and target. */
function systemArchive(format: string, name: Buffer, target: Buffer): Entries {
  fs.writeFileSync(Buffer.concat([Buffer.from(`${work}/`), name]), "content");
  fs.symlinkSync(target, join(work, "link"));
  const archive = execFileSync("tar", [`--format=${format}`, "-C", work, "-c", "."]);
  return decode(Readable.from([archive]), "test", () => {});
}

describe.each(["gnu", "pax"])("an archive in the format %s", (format) => {
  const VALID = Buffer.from("café\uFFFD");
  const INVALID = Buffer.from("café", "latin1");
  const long = (name: Buffer): Buffer => Buffer.concat([Buffer.alloc(150, "a"), name]);

  it.each([VALID, long(VALID)])("keeps the name %#", async (name) => {
    const entries: Entry[] = await Readable.from(systemArchive(format, name, name)).toArray();
    expect(entries.map(({ path, target }) => target ?? path).toSorted()).toEqual(["", `${name}`, `${name}`]);
  });

  it.each([
    ["a name", INVALID, VALID],
    ["a long name", long(INVALID), VALID],
    ["a target", VALID, INVALID],
  ])("is rejected, as its folder is, for %s that is not UTF-8", async (_, name, target) => {
    const archive = systemArchive(format, name, target);
    await expect(buffer(encode(archive))).rejects.toThrow('caf\uFFFD" is not valid UTF-8');
    expect(() => surveyFolder(work)).toThrow('caf\uFFFD" is not valid UTF-8');
  });
});
