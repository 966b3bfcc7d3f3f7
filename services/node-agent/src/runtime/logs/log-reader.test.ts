import { appendFile, mkdtemp, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { tmpdir } from "node:os";
import { text as readText } from "node:stream/consumers";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { LogOptions } from "./log-reader.ts";
import { readLog } from "./log-reader.ts";

const line = (second: number, text: string, tag = "F"): string =>
  `2026-01-01T00:00:${String(second).padStart(2, "0")}.5Z stdout ${tag} ${text}\n`;

let dir = "";
let path = "";
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), "log-"));
  path = join(dir, "0.log");
});
afterEach(() => rm(dir, { recursive: true }));

async function read(change: Partial<LogOptions> = {}): Promise<string> {
  const options = { follow: false, timestamps: false, ...change };
  const pieces: Buffer[] = [];
  for await (const piece of readLog(path, options, () => true, new AbortController().signal)) pieces.push(piece);
  return Buffer.concat(pieces).toString();
}

describe("readLog", () => {
  it("joins partial lines and removes the runtime's prefixes", async () => {
    await writeFile(path, line(1, "one") + line(2, "tw", "P") + line(2, "o") + line(3, ""));
    expect(await read()).toBe("one\ntwo\n\n");
    expect(await read({ timestamps: true })).toContain("2026-01-01T00:00:02.5Z two\n");
  });

  it("supports tailLines, limitBytes and sinceTime", async () => {
    await writeFile(path, [1, 2, 3, 4].map((n) => line(n, `line ${n}`)).join(""));
    expect(await read({ tailLines: 2 })).toBe("line 3\nline 4\n");
    expect(await read({ tailLines: 0 })).toBe("");
    expect(await read({ tailLines: 99 })).toBe("line 1\nline 2\nline 3\nline 4\n");
    expect(await read({ limitBytes: 9 })).toBe("line 1\nli");
    expect(await read({ sinceMs: Date.parse("2026-01-01T00:00:03Z") })).toBe("line 3\nline 4\n");
  });

  it("finds the tail of a log larger than its chunks, across rotated files", async () => {
    const long = "x".repeat(1000);
    await writeFile(`${path}.20260101-000000`, Array.from({ length: 200 }, (_, n) => line(1, `${n} ${long}`)).join(""));
    await writeFile(path, line(2, "new"));
    const tail = await read({ tailLines: 3 });
    expect(tail.split("\n").map((text) => text.split(" ")[0])).toEqual(["198", "199", "new", ""]);
  });

  it("omits the lines that are written during a request without follow", async () => {
    await writeFile(path, line(1, "one") + line(2, "two"));
    const options = { follow: false, timestamps: false, tailLines: 1 };
    const seen: string[] = [];
    for await (const piece of readLog(path, options, () => true, new AbortController().signal))
      if (seen.push(piece.toString()) === 1) await appendFile(path, line(3, "three"));
    expect(seen).toEqual(["two\n"]);
  });

  it("follows through a rotation until the container exits", async () => {
    await writeFile(path, line(1, "one"));
    let ended = false;
    const seen: string[] = [];
    for await (const piece of readLog(
      path,
      { follow: true, timestamps: false },
      () => ended,
      new AbortController().signal,
    )) {
      seen.push(piece.toString());
      if (seen.length === 1) {
        await appendFile(path, line(2, "two"));
        await rename(path, `${path}.20260101-000000`);
        await writeFile(path, line(3, "three"));
      } else if (piece.toString().includes("three")) ended = true;
    }
    expect(seen.join("")).toBe("one\ntwo\nthree\n");
  });

  /** Follows the log of an ended container, and runs `meanwhile` after the first lines. */
  async function followSlowly(meanwhile: () => Promise<void>): Promise<string> {
    const seen: string[] = [];
    const pieces = readLog(path, { follow: true, timestamps: false }, () => seen.length > 0, AbortSignal.any([]));
    for await (const piece of pieces) if (seen.push(piece.toString()) === 1) await meanwhile();
    return seen.join("");
  }

  async function rotate(second: number, text: string): Promise<void> {
    await rename(path, `${path}.20260101-00000${second}`);
    await writeFile(path, line(second, text));
  }

  it.each([0, 1])("skips no file for a slow follower that starts with %i rotated files", async (count) => {
    await writeFile(path, line(1, "one"));
    if (count === 1) await rotate(2, "two");
    const text = await followSlowly(() => rotate(3, "three").then(() => rotate(4, "four")));
    expect(text).toBe(`one\n${"two\n".repeat(count)}three\nfour\n`);
  });

  it("fails if rotation has removed the file of a slow follower", async () => {
    await writeFile(path, line(1, "one"));
    const text = followSlowly(() => rotate(2, "two").then(() => rm(`${path}.20260101-000002`)));
    await expect(text).rejects.toThrow("faster than it was read");
  });

  it("returns the last lines if the log is rotated just before the container exits", async () => {
    await writeFile(path, line(1, "one"));
    let rotation: Promise<void> | undefined;
    const hasExited = async (): Promise<boolean> => {
      await (rotation ??= rename(path, `${path}.20260101-000000`).then(() => writeFile(path, line(2, "two"))));
      return true;
    };
    const pieces = readLog(path, { follow: true, timestamps: false }, hasExited, new AbortController().signal);
    expect(await readText(pieces)).toBe("one\ntwo\n");
  });
});
