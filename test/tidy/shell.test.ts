import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { expect, it } from "vitest";

const shellcheck = (input: string) => spawnSync("shellcheck", ["--shell=sh", "-"], { input, encoding: "utf8" });

it("the script tri is POSIX sh, and passes shellcheck", () => {
  const script = readFileSync(new URL("../../tri", import.meta.url), "utf8");
  expect(shellcheck(script)).toMatchObject({ status: 0, stdout: "" });
  expect(shellcheck(`${script}declare -A planted\n`).stdout).toContain("POSIX");
});
