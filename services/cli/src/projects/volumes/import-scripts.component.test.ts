import { execFileSync } from "node:child_process";
import { lstatSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { IMPORT_STAGING } from "@trireme/contracts";
import { afterAll, expect, it } from "vitest";
import { decode } from "./entries.ts";
import { FINISH, INSPECT, RECEIVE, SWITCH, stagedArchive } from "./import-scripts.ts";

const cwd = mkdtempSync(`${tmpdir()}/import-`);
afterAll(() => rmSync(cwd, { recursive: true }));
const run = (script: string, input: string | Buffer = ""): string =>
  execFileSync("sh", ["-ec", script], { cwd, input }).toString();

it("counts a hidden file as data", () => {
  expect(run(INSPECT)).toBe("empty\n");
  writeFileSync(`${cwd}/.rows`, "");
  expect(run(INSPECT)).toBe("data\n");
});

it("rejects an archive without its last entry", () => {
  expect(() => run(RECEIVE, "\0".repeat(10_240))).toThrow("Command failed");
});

const OWN = { mode: 0o750, uid: process.getuid!(), gid: process.getgid!(), mtime: new Date(5000) };

it("makes the volume equal to the source, with its links and the times of its folders", async () => {
  writeFileSync(`${cwd}/stale`, "");
  const entries = [
    { ...OWN, type: "directory", path: "it's" },
    { ...OWN, type: "file", path: "it's/rows", size: 3, content: Readable.from([Buffer.from("123")]) },
    { ...OWN, type: "link", path: "twin", target: "it's/rows" },
    { ...OWN, type: "symlink", path: "link", target: "twin" },
    { ...OWN, type: "directory", path: `${IMPORT_STAGING}/foreign` },
  ];
  run(RECEIVE, await buffer(stagedArchive(Readable.from(entries))));
  run(SWITCH);
  expect(run(INSPECT)).toBe("switching\n");
  expect(readdirSync(`${cwd}/${IMPORT_STAGING}`)).not.toContain("foreign");
  run(FINISH);
  expect(readdirSync(cwd)).toEqual(["it's", "link", "twin"]);
  expect(readFileSync(`${cwd}/link`, "utf8")).toBe("123");
  expect(["it's", "link"].map((name) => lstatSync(`${cwd}/${name}`).mtimeMs)).toEqual([5000, 5000]);
});

it.each([
  ["file", 1, []],
  ["file", 2 ** 18, ["chown -h 262144:2 './a'", "chmod 4755 './a'"]],
  ["symlink", 1, ["chown -h 1:2 './a'", "touch -ch -d @5 './a'"]],
  ["symlink", 2 ** 18, ["chown -h 262144:2 './a'", "touch -ch -d @5 './a'"]],
  ["directory", 2 ** 18 - 1, ["touch -ch -d @5 './a'"]],
])("sets by a script what busybox omits for a %s of the user %i", async (type, uid, commands) => {
  const entry = { ...OWN, type, path: "a", target: "b", mode: 0o4755, uid, gid: 2 };
  const files = new Map<string, string>();
  for await (const { path, content } of decode(stagedArchive(Readable.from([entry])), "test", () => {}))
    if (content) files.set(path, String(await buffer(content)));
  expect(files.get("attributes-0")).toBe(commands.join("\n"));
});
