import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { Repository } from "./restic.ts";
import { NO_REUSE, completeFromBase, selectUnchanged } from "./unchanged-files.ts";

let dir = "";
const sh = (script: string): string => execFileSync("sh", ["-ec", script], { cwd: dir, encoding: "latin1" });
const listing = (folder: string): string =>
  sh(`cd ${folder}; { find . -printf '%p %y %m %l\n' -type d -printf '%Ts\n'; grep -ar . .; } | sort`);
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "trireme-unchanged-"));
});
afterEach(() => rmSync(dir, { recursive: true }));

/**
 * Saves the folder `v` before and after a change. Returns a function that restores the second snapshot with the first as
 * its base.
 */
async function saveChange(setUp: string, change: string): Promise<() => Promise<void>> {
  const credentials = new Map([["RESTIC_PASSWORD", Buffer.from("secret")]]);
  const repository = new Repository({ root: dir, path: "repository", credentials, cacheDir: join(dir, "cache") });
  sh(`mkdir v; cd v; ${setUp}`);
  await repository.create();
  const base = { id: await repository.save(dir, "v"), folder: join(dir, "base") };
  sh(`mkdir base; cp -a v base; cd v; ${change}`);
  const id = await repository.save(dir, "v", { rereadsAll: true });
  return () => repository.restore(id, join(dir, "new"), base);
}

async function expectRestored(setUp: string, change: string): Promise<void> {
  const restore = await saveChange(setUp, change);
  await restore();
  expect(listing("new/v")).toBe(listing("v"));
}

it("a restore takes unchanged files from its base, and equals the snapshot", async () => {
  await expectRestored(
    `mkdir same mixed gone linked private
    echo 1 | tee same/f mixed/same mixed/edited mixed/mode 'mixed/*' gone/f linked/f private/f`,
    `echo 2 | tee mixed/edited mixed/added; chmod 700 mixed/mode private
    rm -r gone linked; ln -s same linked; touch -d 2020-01-01 mixed`,
  );
  expect(sh("find base.used -name same")).toBe("");
}, 300_000);

it("a restore takes any number of unchanged files from one folder, whatever their names", async () => {
  const odd = String.raw`'*' '**' 'a?' '[a' 'a\b' '!a' ' ä, $a '`;
  await expectRestored(
    String.raw`mkdir -p inner/deep shrunk invalid gone 'a folder' 'same folder'
    for i in $(seq 1200); do echo 1 > "same $i"; done
    for d in inner inner/deep shrunk invalid gone 'a folder'; do for i in 1 2 3 4 5; do echo 1 > "$d/f$i"; done; done
    echo 1 | tee ${odd} .same ab 'same folder/f' "invalid/$(printf '\377')" "invalid/$(printf '\342\202')"`,
    String.raw`echo 2 | tee ${odd} inner/deep/f1 'a folder/f1' "$(printf 'new\nline')" "invalid/$(printf '\377')"
    mkdir -p added/folder; echo 2 > added/folder/f; rm -r gone shrunk/f1 "invalid/$(printf '\342\202')"`,
  );
  expect(sh("find base.used -name '*same*' -o -name ab -o -path '*/inner/*/f2' -o -path '*/shrunk/f2'")).toBe("");
}, 300_000);

it("a restore is complete although an earlier attempt has taken some files from the base", async () => {
  const restore = await saveChange("for i in $(seq 200); do echo 1 > f$i; done", "echo 2 > added");
  // A file cannot replace a folder, so the first attempt fails after some renames.
  sh("mkdir -p new/v/f19");
  await expect(restore()).rejects.toThrow("EISDIR");
  sh("test -f new/v/f1; rm -r new");
  await restore();
  expect(listing("new/v")).toBe(listing("v"));
}, 300_000);

it("reuses nothing after a truncated comparison, or from a tree with hard links", async () => {
  const complete = '{"message_type":"statistics"}';
  sh("touch a");
  expect((await selectUnchanged(dir, complete)).paths).toEqual(["/a"]);
  expect(await selectUnchanged(dir, '{"message_type":"ch')).toEqual(NO_REUSE);
  sh("ln a b");
  expect(await selectUnchanged(dir, complete)).toEqual(NO_REUSE);
});

it("bounds the patterns for a folder with many changes, and excludes only what it reuses", async () => {
  sh("seq 4000 | xargs touch");
  const changes = Array.from({ length: 1500 }, (_, i) => JSON.stringify({ path: `/${i + 1}`, modifier: "M" }));
  const { excludes, paths } = await selectUnchanged(dir, [...changes, '{"message_type":"statistics"}'].join("\n"));
  expect(excludes).toHaveLength(1000);
  expect(paths).toEqual(excludes);
  expect(paths.filter((path) => Number(path.slice(1)) <= 1500)).toEqual([]);
});

it("rejects a download that lacks a changed file", async () => {
  const completed = completeFromBase({ ...NO_REUSE, exceptions: ["/edited"] }, dir, dir);
  await expect(completed).rejects.toMatchObject({ code: "InternalError" });
});
