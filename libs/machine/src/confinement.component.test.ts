import { closeSync, mkdirSync, mkdtempSync, openSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it, onTestFinished } from "vitest";
import { type ConfinedMount, confined } from "./confinement.ts";
import { runTool } from "./tool.ts";

const dir = mkdtempSync(join(tmpdir(), "trireme-confined-"));
afterAll(() => rmSync(dir, { recursive: true }));
const source = join(dir, "a volume");
mkdirSync(source);
mkdirSync(join(dir, "node"));
symlinkSync("../node", join(source, "link"));

const touch = (path: string, mount: Partial<ConfinedMount>): Promise<string> =>
  runTool(...confined("touch", [path], { mounts: [{ source, ...mount }], cwd: source }));

it("a program writes only to its writable mounts", async () => {
  await touch("own", { isWritable: true });
  await expect(touch("other", {})).rejects.toThrow("Read-only file system");
  await expect(touch("link/file", { isWritable: true })).rejects.toThrow("No such file or directory");
  expect([readdirSync(source), readdirSync(join(dir, "node"))]).toEqual([["link", "own"], []]);
});

it("a program cannot create a file that the next one would load", async () => {
  await expect(touch("/etc/ld.so.preload.test", { isWritable: true })).rejects.toThrow("Read-only file system");
});

it("a program does not start if a mount is not the file that was opened", async () => {
  const descriptor = openSync(join(dir, "node"), "r");
  onTestFinished(() => closeSync(descriptor));
  await expect(touch("own", { isWritable: true, descriptor })).rejects.toThrow("a volume was replaced");
});
