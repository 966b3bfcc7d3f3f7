import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { Repository } from "./restic.ts";
import { unchangedPaths } from "./unchanged-files.ts";

let dir = "";
const sh = (script: string): string => execFileSync("sh", ["-ec", script], { cwd: dir, encoding: "utf8" });
const listing = (folder: string): string =>
  sh(`cd ${folder}; { find . -printf '%p %y %m %l\n' -type d -printf '%Ts\n'; grep -r . .; } | sort`);
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "trireme-unchanged-"));
});
afterEach(() => rmSync(dir, { recursive: true }));

it("a restore takes unchanged files from its base, and equals the snapshot", async () => {
  const credentials = new Map([["RESTIC_PASSWORD", Buffer.from("secret")]]);
  const repository = new Repository({ root: dir, path: "repository", credentials, cacheDir: join(dir, "cache") });
  sh(`mkdir v; cd v; mkdir same mixed gone linked private
    echo 1 | tee same/f mixed/same mixed/edited mixed/mode 'mixed/*' gone/f linked/f private/f`);
  await repository.create();
  const base = { id: await repository.save(dir, "v"), folder: join(dir, "base") };
  sh(`mkdir base; cp -a v base; cd v; echo 2 | tee mixed/edited mixed/added; chmod 700 mixed/mode private
    rm -r gone linked; ln -s same linked; touch -d 2020-01-01 mixed`);
  await repository.restore(await repository.save(dir, "v", { rereadsAll: true }), join(dir, "new"), base);
  expect(listing("new/v")).toBe(listing("v"));
  expect(sh("find base -name same")).toBe("");
}, 300_000);

it("reuses nothing after a truncated comparison, or from a tree with hard links", async () => {
  const complete = '{"message_type":"statistics"}';
  sh("touch a");
  expect([await unchangedPaths(dir, complete), await unchangedPaths(dir, '{"message_type":"ch')]).toEqual([["/a"], []]);
  sh("ln a b");
  expect(await unchangedPaths(dir, complete)).toEqual([]);
});
