import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { afterEach, beforeEach, expect, it } from "vitest";
import { type Entries, decode, encode, metered } from "./entries.ts";
import { isMissing, readFolder, surveyFolder, writeFolder } from "./folder.ts";

let work: string;
const at = (path: string): string => join(work, path);
const noWarning = (text: string): never => expect.unreachable(text);

beforeEach(() => {
  work = fs.mkdtempSync(join(tmpdir(), "tri-folder-"));
  fs.mkdirSync(at("in/sub"), { recursive: true, mode: 0o750 });
  fs.writeFileSync(at("in/sub/rows"), "12345", { mode: 0o640 });
  fs.writeFileSync(at("in/empty"), "");
  fs.linkSync(at("in/sub/rows"), at("in/twin"));
  fs.symlinkSync("sub/rows", at("in/link"));
  for (const path of ["in/empty", "in/sub/rows", "in/sub"]) fs.utimesSync(at(path), 1000, 1000);
});
afterEach(() => fs.rmSync(work, { recursive: true }));

it("copies a folder through an archive with its content, modes, times and links", async () => {
  let bytes = 0;
  const entries = metered(readFolder(at("in"), noWarning), (more) => (bytes += more));
  await writeFolder(decode(encode(entries), "test", noWarning), at("out"), noWarning);
  expect(fs.readFileSync(at("out/link"), "utf8")).toBe("12345");
  expect(fs.readlinkSync(at("out/link"))).toBe("sub/rows");
  expect(fs.statSync(at("out/twin"))).toMatchObject({ nlink: 2, mode: 0o100_640, mtimeMs: 1_000_000 });
  expect(fs.statSync(at("out/sub"))).toMatchObject({ mode: 0o40_750, mtimeMs: 1_000_000 });
  expect(surveyFolder(at("out"))).toEqual({ ...surveyFolder(at("in")), count: 5, bytes: 5 });
  expect(bytes).toBe(5);
  expect(fs.readdirSync(work)).toEqual(["in", "out"]);
});

it("makes a single file the only entry of a volume", async () => {
  const entries = await Readable.from(readFolder(at("in/twin"), noWarning)).toArray();
  expect(entries).toMatchObject([{ path: "twin", type: "file", size: 5 }]);
});

it.each<[string, () => void]>([
  ["name", () => fs.renameSync(at("in/empty"), at("in/else"))],
  ["time", () => fs.utimesSync(at("in/empty"), 2000, 2000)],
  ["mode", () => fs.chmodSync(at("in/empty"), 0o400)],
])("changes the fingerprint with the %s of a file, but not with the time of a folder", (_, change) => {
  const before = surveyFolder(at("in")).fingerprint;
  fs.utimesSync(at("in/sub"), 2000, 2000);
  expect(surveyFolder(at("in")).fingerprint).toBe(before);
  change();
  expect(surveyFolder(at("in")).fingerprint).not.toBe(before);
});

it.each<[string, () => void]>([
  ["rewritten with the same size", () => fs.writeFileSync(at("in/twin"), "54321")],
  ["deleted", () => fs.rmSync(at("in/twin"))],
])("fails if a file is %s after its first bytes were read", async (_, change) => {
  const entries = metered(readFolder(at("in/twin"), noWarning), change);
  await expect(writeFolder(entries, at("out"), noWarning)).rejects.toThrow("twin changed while it was copied");
  expect(fs.readdirSync(work)).toEqual(["in"]);
});

it("exports no pipe, and says so", async () => {
  async function* pipe(): Entries {
    yield { path: "pipe", type: "fifo", mode: 0o600, uid: process.getuid!(), gid: 0, mtime: new Date(0) };
  }
  const warnings: string[] = [];
  await writeFolder(decode(encode(pipe()), "test", noWarning), at("out"), (text) => warnings.push(text));
  expect(warnings).toEqual(["skipped fifo pipe"]);
  expect(fs.readdirSync(at("out"))).toEqual([]);
});

it("does not take a path that it cannot resolve for a missing one", () => {
  expect([at("in"), at("absent")].map(isMissing)).toEqual([false, true]);
  fs.symlinkSync("loop", at("loop"));
  expect(() => isMissing(at("loop"))).toThrow("loop");
});
