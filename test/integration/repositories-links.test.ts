/**
 * Goal: the links that a hostile node leaves in a backup directory lead root to no other file of its machine.
 * Method: restic on a directory that is itself a link, with the options of an agent and of a server.
 */
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Repository } from "@trireme/machine";
import { afterAll, expect, it, onTestFinished, vi } from "vitest";

vi.setConfig({ testTimeout: 300_000 });

const work = fs.mkdtempSync(join(tmpdir(), "trireme-links-"));
const folder = (): string => fs.mkdtempSync(join(work, "a folder-"));
const root = join(work, "root");
const cacheDir = folder();
const credentials = new Map([["RESTIC_PASSWORD", Buffer.from("secret")]]);
const open = (path: string, isConfined = false): Repository =>
  new Repository({ root, path, credentials, cacheDir, isConfined });

fs.symlinkSync(folder(), root);
fs.writeFileSync(join(work, "rows"), "one");
afterAll(() => fs.rmSync(work, { recursive: true }));

it.each([true, false])("no repository is opened or created through a link (isConfined: %s)", async (isConfined) => {
  const outside = folder();
  const link = `link-${isConfined}`;
  fs.symlinkSync(outside, join(root, link));
  await expect(open(link, isConfined).list()).rejects.toThrow("symbolic link");
  for (const path of [link, `${link}/shop/db`])
    await expect(open(path, isConfined).save(work, "rows")).rejects.toThrow("symbolic link");
  expect(fs.readdirSync(outside)).toEqual([]);
});

it("a link that replaces the repository after the check is not used", async () => {
  const outside = folder();
  const programs = folder();
  const dir = join(root, "swapped");
  const swap = `mv "${dir}" "${dir}.old"; ln -s "${outside}" "${dir}"; PATH=\${PATH#*:}; exec unshare "$@"`;
  fs.writeFileSync(join(programs, "unshare"), `#!/bin/sh\n${swap}`, { mode: 0o755 });
  vi.stubEnv("PATH", `${programs}:${process.env["PATH"]}`);
  onTestFinished(() => void vi.unstubAllEnvs());
  await expect(open("swapped", true).create()).rejects.toThrow("was replaced");
  expect(fs.readdirSync(outside)).toEqual([]);
});

it("a prune deletes nothing through a link", async () => {
  const repository = open("a/b");
  const data = join(root, "a/b/data");
  const outside = folder();
  const id = "ab".repeat(32);
  await repository.create();
  fs.renameSync(join(data, "ab"), join(data, "zz"));
  fs.symlinkSync(outside, join(data, "ab"));
  for (const dir of ["ab", "zz"]) fs.writeFileSync(join(data, dir, id), "unreferenced");
  await repository.run(["prune"]);
  expect(fs.readdirSync(outside)).toEqual([id]);
});

it("root without CAP_SYS_ADMIN saves and restores, but neither through a link nor the data of pods", () => {
  fs.symlinkSync(folder(), join(root, "link"));
  const script = `import { rejects } from "node:assert";
    import { Repository } from "./libs/machine/src/restic.ts";
    const [, root, cacheDir, work] = process.argv;
    const open = (more) => new Repository({ root, cacheDir, credentials: new Map([["RESTIC_PASSWORD", "x"]]), ...more });
    const repository = open({ path: "cluster" });
    await repository.restore(await repository.save(work, "rows"), work + "/restored");
    await rejects(open({ path: "cluster", isConfined: true }).list(), /unshare/);
    await rejects(open({ path: "link" }).list(), /symbolic link/);`;
  const node = [process.execPath, "--input-type=module", "-e", script, root, cacheDir, work];
  execFileSync("setpriv", ["--bounding-set=-sys_admin", "--inh-caps=-sys_admin", ...node]);
  expect(fs.readFileSync(join(work, "restored/rows"), "utf8")).toBe("one");
});
