import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { type Sandbox, USERS } from "@trireme/machine";
import { expect, it, onTestFinished } from "vitest";
import { prepareSandbox, syncView, viewOf } from "./view.ts";

function create(access: Partial<Sandbox>, files: Record<string, string>) {
  const dir = mkdtempSync(`${tmpdir()}/view-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  mkdirSync(`${dir}/data`, { mode: 0o700 });
  const write = (file: string, text: string): void => writeFileSync(`${dir}/${file}`, text, { mode: 0o600 });
  for (const [file, text] of Object.entries(files)) write(file, text);
  const sandbox = { user: USERS.dns, dir, ...access };
  const failed: string[] = [];
  const sync = (): void => syncView(sandbox, (file) => failed.push(file));
  const sh = (script: string): string => {
    sync();
    const [program, ...args] = prepareSandbox(["sh", "-ec", `cd ${dir}; ${script}`], sandbox);
    return execFileSync(program!, args, { encoding: "utf8", stdio: "pipe" });
  };
  const read = (file: string): string => readFileSync(`${dir}/${file}`, "utf8");
  return { dir, view: viewOf(sandbox), failed, read, sh, sync, write };
}

it("shows only the inputs, read-only, and follows their changes", () => {
  const { dir, sh, write } = create({ inputs: ["data/own"] }, { "data/own": "1", "data/other": "secret" });
  expect(sh("cat data/*; id -u")).toBe(`1${USERS.dns}\n`);
  expect(() => sh("echo 2 >data/own")).toThrow(/Permission denied/);
  write("data/own", "3");
  expect(sh("cat data/*")).toBe("3");
  rmSync(`${dir}/data/own`);
  expect(sh("ls data")).toBe("");
});

it("touches the certificate when another input changes", async () => {
  const { sync, view, write } = create({ inputs: ["ca", "cert"] }, { ca: "", cert: "" });
  const changedAt = (): number => {
    sync();
    return statSync(`${view}/cert`).ctimeMs;
  };
  const before = changedAt();
  expect(changedAt()).toBe(before);
  let version = 0;
  await expect
    .poll(() => {
      write("ca", `${version++}`);
      return changedAt();
    })
    .not.toBe(before);
});

it("keeps the last write of an output, by the process or by root", () => {
  const { read, sh, sync, write } = create({ outputs: ["list"] }, { list: "1" });
  sh("umask 077; printf 2 >new; mv -f new list");
  sync();
  expect([read("list"), sh("cat list")]).toEqual(["2", "2"]);
  write("list", "3");
  expect([sh("cat list"), read("list")]).toEqual(["3", "3"]);
  sh("printf 4 >new; touch -d '1 minute ago' new; mv -f new list");
  expect([sh("cat list"), read("list")]).toEqual(["3", "3"]);
});

it.each(["ln -s $PWD/secret", "mkfifo", "truncate -s 2M"])("rejects an output made with %s", (command) => {
  const { failed, read, sh, sync } = create({ outputs: ["list"] }, { list: "1", secret: "secret" });
  sh(`rm -f list; ${command} list`);
  sync();
  expect([failed, read("list"), read("secret")]).toEqual([["list"], "1", "secret"]);
});

it("gives it the files that root left in its folder, but not the targets of links", () => {
  const { dir, read, sh } = create({ owns: ["data"] }, { "data/log": "1", secret: "" });
  symlinkSync(`${dir}/secret`, `${dir}/data/link`);
  sh("printf 2 >>data/log");
  expect([read("data/log"), statSync(`${dir}/secret`).uid]).toEqual(["12", 0]);
});

it("lets it read a folder of root, and write only its own part", () => {
  const { sh } = create({ reads: ["data"], owns: ["data/run"] }, { "data/config": "1" });
  expect(sh("cat data/config; touch data/run/socket")).toBe("1");
  expect(() => sh("touch data/other")).toThrow(/Read-only/);
});

it("does not share the target of a link in a folder that it reads", () => {
  const { dir, sh } = create({ reads: ["data"] }, { secret: "" });
  symlinkSync(`${dir}/secret`, `${dir}/data/link`);
  sh(":");
  expect(statSync(`${dir}/secret`)).toMatchObject({ gid: 0, mode: 0o100600 });
});

it("hides the command lines of other users, which may contain a token", () => {
  const { sh } = create({}, {});
  expect(sh("cat /proc/self/comm")).toBe("cat\n");
  expect(() => sh(`cat /proc/${process.pid}/cmdline`)).toThrow(/No such file/);
});

it.each([
  ["dns", "no"],
  ["control", "yes"],
] as const)("lets %s write a code cache: %s", (name, isWritable) => {
  const bundles = mkdtempSync(`${tmpdir()}/bundles-`);
  onTestFinished(() => rmSync(bundles, { recursive: true }));
  chmodSync(bundles, 0o755);
  const { sh } = create({ user: USERS[name], bundles }, {});
  expect(sh(`touch ${bundles}/code-cache/code && printf yes || printf no`)).toBe(isWritable);
});
