import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { type Header, pack } from "tar-stream";
import { afterEach, beforeEach, expect, it } from "vitest";
import { packArchive, unpackArchive } from "./archive.ts";

let root = "";
let warnings: string[] = [];
const warn = (text: string): void => void warnings.push(text);
const read = (path: string): string => readFileSync(join(root, path), "utf8");
const unpack = (data: Buffer) => unpackArchive(Readable.from([data]), "data", join(root, "copy"), warn);

function archiveOf(...headers: (Partial<Header> & { name: string })[]): Promise<Buffer> {
  const archive = pack();
  for (const header of headers) archive.entry(header, header.type === undefined ? "new" : "");
  archive.finalize();
  return buffer(archive as unknown as Readable);
}

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "trireme-cp-"));
  warnings = [];
  mkdirSync(join(root, "copy"));
  writeFileSync(join(root, "victim"), "old");
});

afterEach(() => {
  expect(readdirSync(root)).toEqual(["copy", "victim"]);
  expect(read("victim")).toBe("old");
  rmSync(root, { recursive: true });
});

it.each(["../victim", "data/../victim", "data/a/../../victim", "/data/x", "victim", "database/x"])(
  "rejects the entry %s",
  async (name) => {
    await expect(unpack(await archiveOf({ name }))).rejects.toThrow("outside of the requested path");
  },
);

it("creates no symbolic links, devices or set-user-ID files", async () => {
  await unpack(
    await archiveOf(
      { name: "data/up", type: "symlink", linkname: ".." },
      { name: "data/up/victim", mode: 0o4700 },
      { name: "data/disk", type: "block-device" },
    ),
  );
  expect(warnings).toEqual(["skipped symlink data/up -> ..", "skipped block-device data/disk"]);
  expect(statSync(join(root, "copy/up/victim")).mode & 0o7777).toBe(0o700);
});

it("follows no existing symbolic link", async () => {
  symlinkSync("..", join(root, "copy/up"));
  symlinkSync("../victim", join(root, "copy/file"));
  await expect(unpack(await archiveOf({ name: "data/up/victim" }))).rejects.toThrow("not a folder");
  await expect(unpack(await archiveOf({ name: "data/file" }))).rejects.toThrow("not a regular file");
});

it("copies hard links only from files of the archive", async () => {
  symlinkSync("../victim", join(root, "copy/file"));
  await unpack(
    await archiveOf(
      { name: "data/a" },
      { name: "data/b", type: "link", linkname: "data/a" },
      { name: "data/c", type: "link", linkname: "data/file" },
    ),
  );
  expect([read("copy/b"), warnings]).toEqual(["new", ["skipped link data/c -> data/file"]]);
});

it("keeps a file if the archive is truncated", async () => {
  writeFileSync(join(root, "copy/a"), "old");
  await expect(unpack((await archiveOf({ name: "data/a" })).subarray(0, 513))).rejects.toThrow();
  expect([readdirSync(join(root, "copy")), read("copy/a")]).toEqual([["a"], "old"]);
});

it("restores what it has packed", async () => {
  const files = { empty: "", ["ä".repeat(100)]: "x".repeat(200_000) };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(root, "copy", name), text);
  const data = await buffer(packArchive(join(root, "copy"), "data", warn));
  rmSync(join(root, "copy"), { recursive: true });
  await unpack(data);
  for (const [name, text] of Object.entries(files)) expect(read(`copy/${name}`)).toBe(text);
});
