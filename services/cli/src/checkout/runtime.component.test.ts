import { mkdirSync, mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { findProgram, runtimeFolders } from "@trireme/machine";
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { createProgress } from "../shared/progress.ts";
import { provideRuntime } from "./runtime.ts";

let root: string;
let folder: string;

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text, { mode: 0o755 });
}

function pin(version: string): void {
  const pins = [{ version }, { version, part: "backup" }];
  write(`${root}/deploy/runtime/lock.json`, JSON.stringify({ amd64: pins, arm64: pins }));
}
const attempts = (): number => readFileSync(`${root}/attempts`).length;

/** Returns the lines that a new command prints. */
async function provide(setting?: string, withBackup = false): Promise<string[]> {
  vi.stubEnv("TRIREME_RUNTIME", setting);
  const notes: string[] = [];
  await provideRuntime({ ...createProgress(() => undefined), note: (text) => void notes.push(text) }, { withBackup });
  return notes;
}

beforeEach(() => {
  root = mkdtempSync(`${tmpdir()}/checkout-`);
  vi.stubEnv("TRIREME_ROOT", root).stubEnv("TRIREME_NO_BUILD", undefined).stubEnv("PATH", process.env.PATH);
  [, folder] = runtimeFolders();
  for (const path of ["services/cli/src/checkout/build.ts", ".tools/other", "attempts"]) write(`${root}/${path}`, "");
  const failing = `require("fs").appendFileSync("${root}/attempts", "x"); console.error("404"); process.exit(1);`;
  write(`${root}/deploy/runtime/fetch.ts`, failing);
  pin("first");
});
afterEach(() => rmSync(root, { recursive: true }));

it("falls back with one line, and tries again only after a day, for other pins or on request", async () => {
  expect(await provide()).toEqual([expect.stringMatching(/^using the system's .*404$/)]);
  expect(process.env.TRIREME_RUNTIME).toBe("system");
  expect(await provide()).toEqual([expect.stringMatching(/^using the system's .*404.*tries again/)]);
  expect(attempts()).toBe(1);
  utimesSync(`${folder}.failed`, 0, 0);
  await provide();
  pin("second");
  await provide();
  await expect(provide("pinned")).rejects.toThrow("404");
  expect(attempts()).toBe(4);
});

it("keeps an earlier download if renewed pins are unavailable", async () => {
  write(`${folder}/pins.json`, '[{"version":"first"}]');
  write(`${folder}/runc`, "");
  expect([await provide(), attempts()]).toEqual([[], 0]);
  pin("second");
  expect(await provide()).toEqual([expect.stringContaining("earlier download")]);
  expect(findProgram("runc")).toBe(`${folder}/runc`);
});

it("downloads restic and rclone only on request or to renew them, and prints the warnings of a download", async () => {
  write(`${root}/deploy/runtime/fetch.ts`, "console.error(`warning: ${process.argv[2]}`);");
  expect(await provide()).toEqual(["warning: core"]);
  expect(await provide(undefined, true)).toEqual(["warning: core", "warning: backup"]);
  write(`${folder}/backup-pins.json`, "[]");
  expect(await provide()).toEqual(["warning: core", "warning: backup"]);
});

it("downloads on a Mac only for the Linux of a Docker engine, and keeps those programs off its PATH", async () => {
  const { platform } = process;
  onTestFinished(() => void Object.defineProperty(process, "platform", { value: platform }));
  Object.defineProperty(process, "platform", { value: "darwin" });
  write(`${root}/deploy/runtime/fetch.ts`, `require("fs").appendFileSync("${root}/attempts", process.argv[3]);`);
  write(`${root}/.tools/runtime-arm64/pins.json`, "[]");
  await provide();
  await provideRuntime(
    createProgress(() => undefined),
    { arch: "arm64" },
  );
  expect(readFileSync(`${root}/attempts`, "utf8")).toBe("arm64");
  expect(process.env.PATH).not.toContain(root);
});

it("downloads nothing for the system's runtime, and rejects an unknown one", async () => {
  expect(await provide("system")).toHaveLength(1);
  await expect(provide("sytem")).rejects.toThrow("must be pinned or system");
  expect(attempts()).toBe(0);
});
