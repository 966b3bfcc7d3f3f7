import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { setImmediate } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import { afterEach, beforeEach, expect, it } from "vitest";
import { type Entries, type Entry, decode, encode } from "./entries.ts";
import { readFolder, surveyFolder, writeFolder } from "./folder.ts";

let work: string;
beforeEach(() => {
  work = fs.mkdtempSync(join(tmpdir(), "tri-entries-"));
});
afterEach(() => fs.rmSync(work, { recursive: true }));

const BASE = { mode: 0o644, uid: 1, gid: 2, mtime: new Date(1000) };
const ignore = (): void => {};

function file(path: string, rest: Partial<Entry> = {}): Entry {
  return { ...BASE, type: "file", path, size: 512, content: Readable.from([Buffer.alloc(512)]), ...rest };
}

const link = (type: "symlink" | "link", path: string, target: string): Entry => ({ ...BASE, type, path, target });
const archiveOf = (...entries: Entry[]): Promise<Buffer> => buffer(encode(Readable.from(entries)));
const entriesOf = (archive: Buffer): Entries => decode(Readable.from([archive]), "test", ignore);

it("keeps large ids, the mode 0, long names and links, also through gzip", async () => {
  const name = "é".repeat(100);
  const archive = await archiveOf(file(name, { mode: 0, uid: 1_234_567_890 }), link("link", "b", name));
  expect(await Readable.from(entriesOf(gzipSync(archive))).toArray()).toMatchObject([
    { path: name, mode: 0, uid: 1_234_567_890, gid: 2, mtime: BASE.mtime },
    { path: "b", type: "link", target: name },
  ]);
});

it.each([0, 100, 600, 1024, 2048])("rejects an archive that is cut after %i bytes", async (bytes) => {
  const archive = await archiveOf(file("a"), file("b"));
  await expect(buffer(encode(entriesOf(archive.subarray(0, bytes))))).rejects.toThrow("cannot read the archive");
});

it("stops reading entries while the archive is not read", async () => {
  let count = 0;
  async function* folders(): Entries {
    while (count < 100_000) yield { ...BASE, type: "directory", path: `${count++}` };
  }
  const archive = encode(folders());
  await archive.next();
  for (let turn = 0; turn < 20; turn++) await setImmediate();
  expect(count).toBeLessThan(5000);
  await archive.return(undefined);
});

it.each<[string, () => Entry[]]>([
  ["a path with ..", () => [file("../../victim")]],
  ["a file below a link", () => [link("symlink", "a", work), file("a/victim")]],
  ["a file over a link", () => [link("symlink", "a", join(work, "victim")), file("a")]],
  ["a folder over a link", () => [link("symlink", "a", work), { ...BASE, type: "directory", path: "a" }]],
  ["a hard link through a link", () => [link("symlink", "a", work), link("link", "b", "a/victim")]],
  ["a hard link with ..", () => [link("link", "b", "../../victim")]],
])("rejects %s, and leaves nothing behind", async (_, entries) => {
  fs.writeFileSync(join(work, "victim"), "kept");
  const written = writeFolder(entriesOf(await archiveOf(...entries())), join(work, "out"), ignore);
  await expect(written).rejects.toThrow(/outside of|leads out|EEXIST/);
  expect(fs.readdirSync(work)).toEqual(["victim"]);
  expect(fs.readFileSync(join(work, "victim"), "utf8")).toBe("kept");
});

it("exports no set-user-ID program", async () => {
  await writeFolder(entriesOf(await archiveOf(file("a", { mode: 0o6755 }))), join(work, "out"), ignore);
  expect(fs.statSync(join(work, "out/a")).mode & 0o7777).toBe(0o755);
});

it("fails if a file changes while it is copied", async () => {
  fs.writeFileSync(join(work, "a"), "long content");
  async function* shrinking(): Entries {
    for await (const entry of readFolder(work, ignore)) {
      if (entry.type === "file") fs.truncateSync(join(work, "a"), 2);
      yield entry;
    }
  }
  await expect(buffer(encode(shrinking()))).rejects.toThrow("changed while it was copied");
});

it("reads nothing through a folder that becomes a link during the walk", async () => {
  for (const name of ["volume/sub", "node"]) {
    fs.mkdirSync(join(work, name), { recursive: true });
    fs.writeFileSync(join(work, name, "key"), name);
  }
  const read: string[] = [];
  const walk = async (): Promise<void> => {
    for await (const { path, content = [] } of readFolder(join(work, "volume"), ignore)) {
      for await (const chunk of content) read.push(String(chunk));
      if (path !== "sub") continue;
      fs.renameSync(join(work, "volume/sub"), join(work, "volume/old"));
      fs.symlinkSync("../node", join(work, "volume/sub"));
    }
  };
  await expect(walk()).rejects.toThrow("changed while it was opened");
  expect(read).toEqual([]);
});

it("names sudo for a folder that the user cannot read", () => {
  fs.chmodSync(work, 0o755);
  fs.mkdirSync(join(work, "private"), { mode: 0 });
  const user = process.geteuid!();
  if (user === 0) process.seteuid!(65_534);
  try {
    const problems = [expect.objectContaining({ id: "needs-root", fix: expect.stringContaining("sudo") })];
    expect(() => surveyFolder(work)).toThrow(expect.objectContaining({ problems }));
  } finally {
    process.seteuid!(user);
    fs.rmdirSync(join(work, "private"));
  }
});
