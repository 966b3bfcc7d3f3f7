import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { watchFiles } from "./files.ts";

function start(name: string) {
  const dir = mkdtempSync(join(tmpdir(), "tri-watch-"));
  const stop = new AbortController();
  onTestFinished(() => {
    stop.abort();
    rmSync(dir, { recursive: true });
  });
  const at = (path: string): string => join(dir, path);
  mkdirSync(at("src/ignored"), { recursive: true });
  writeFileSync(at("src/a"), "");
  const changed = new Set<string>();
  const matches = (path: string): boolean => !path.includes("ignored");
  const onChange = (path: string): void => void changed.add(path.slice(dir.length + 1));
  const events = { onChange, onError: expect.unreachable as () => void, signal: stop.signal };
  const found = watchFiles({ path: at(name), matches, enters: matches }, events).map((path) => relative(dir, path));
  const reports = async (path: string, change: () => void): Promise<void> => {
    changed.delete(path);
    change();
    await vi.waitFor(() => expect(changed).toContain(path), { timeout: 30_000 });
  };
  return { at, changed, found, reports };
}

it("reports each save of a file that an editor replaces", async () => {
  const { at, reports } = start("src/a");
  for (let i = 0; i < 3; i++) {
    writeFileSync(at("src/temporary"), String(i));
    await reports("src/a", () => renameSync(at("src/temporary"), at("src/a")));
  }
});

it("follows folders that are moved in, deleted and created again", async () => {
  const { at, found, reports } = start("src");
  expect(found).toEqual(["src", "src/a"]);
  mkdirSync(at("outside/deep"), { recursive: true });
  writeFileSync(at("outside/deep/b"), "");
  await reports("src/lib/deep/b", () => renameSync(at("outside"), at("src/lib")));
  await reports("src/lib/deep/b", () => rmSync(at("src"), { recursive: true }));
  await reports("src/lib", () => mkdirSync(at("src/lib"), { recursive: true }));
  await reports("src/lib/c", () => writeFileSync(at("src/lib/c"), ""));
});

it("reports a change of type, and the files of a folder that another one replaces", async () => {
  const { at, changed, reports } = start("src");
  const replace = (to: string) => (): void => {
    renameSync(at("src/a"), at(to));
    mkdirSync(at("src/a"));
  };
  await reports("src/a/", replace("file"));
  await reports("src/a/b", () => writeFileSync(at("src/a/b"), ""));
  // Drains the events of that write.
  await reports("src/c", () => writeFileSync(at("src/c"), ""));
  changed.clear();
  await reports("src/a/b", replace("folder"));
  // The container's folder may have files of its own.
  expect(changed).not.toContain("src/a/");
});
