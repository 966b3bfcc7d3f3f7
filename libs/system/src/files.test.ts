import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { type ReplaceOptions, replaceFile, replaceFileSync } from "./files.ts";

/** Each sync, with the content that the replaced file has at that time. */
let syncs: string[];
let dir: string;
/** The code with which the sync of a folder fails. */
let folderError: string | undefined;

function record(stats: fs.Stats): void {
  if (stats.isDirectory() && folderError) throw Object.assign(new Error("fsync failed"), { code: folderError });
  syncs.push(`${stats.isDirectory() ? "folder" : "file"} ${fs.readFileSync(`${dir}/a`, "utf8")}`);
}

vi.mock(import("node:fs"), async (load) => ({ ...(await load()), fsyncSync: (fd) => record(fs.fstatSync(fd)) }));
vi.mock(import("node:fs/promises"), async (load) => {
  const real = await load();
  const open: typeof real.open = async (...args) => {
    const handle = await real.open(...args);
    return Object.assign(handle, { sync: async () => record(await handle.stat()) });
  };
  return { ...real, open };
});

beforeEach(() => {
  syncs = [];
  folderError = undefined;
  dir = fs.mkdtempSync(`${tmpdir()}/trireme-files-`);
  fs.writeFileSync(`${dir}/a`, "old");
});
afterEach(() => fs.rmSync(dir, { recursive: true }));

describe.each([replaceFile, replaceFileSync])("$name", (form) => {
  const replace = async (name: string, options?: ReplaceOptions) => form(`${dir}/${name}`, "new", options);

  it.each([
    [{}, ["file old", "folder new"]],
    [{ sync: "file" }, ["file old"]],
    [{ sync: "none" }, []],
  ] as const)("with %j, syncs %j", async (options, expected) => {
    await replace("a", options);
    expect([syncs, fs.readFileSync(`${dir}/a`, "utf8"), fs.readdirSync(dir)]).toEqual([expected, "new", ["a"]]);
  });

  it("accepts a file system that cannot sync folders, but not a failed sync", async () => {
    folderError = "EINVAL";
    await replace("a");
    folderError = "EIO";
    await expect(replace("a")).rejects.toMatchObject({ code: "EIO" });
  });

  it("makes the file private, or gives it exactly the requested mode", async () => {
    await replace("a");
    await replace("b", { mode: 0o666 });
    expect(["a", "b"].map((name) => fs.statSync(`${dir}/${name}`).mode & 0o777)).toEqual([0o600, 0o666]);
  });

  it("names the file in an error, and removes the temporary file", async () => {
    fs.mkdirSync(`${dir}/b`);
    await expect(replace("b")).rejects.toMatchObject({ code: "EISDIR", path: `${dir}/b` });
    expect(fs.readdirSync(dir)).toEqual(["a", "b"]);
  });
});
