import { existsSync, readFileSync } from "node:fs";
import { cgroupRoots, confined, dependent, removeCgroup } from "@trireme/machine";
import { runProgram } from "@trireme/system";
import { expect, it, onTestFinished } from "vitest";
import { PodCgroups } from "./pod-cgroups.ts";

const PARENT = `/trireme-test-jobs-${process.pid}`;

it("runs the programs of a tenant's job in its work cgroup, and no others", async () => {
  onTestFinished(() => removeCgroup(PARENT));
  const budget = { memory: 2 ** 30 };
  const cgroups = new PodCgroups(
    PARENT,
    () => -1,
    undefined,
    () => budget,
  );
  const tenancy = { project: "shop", account: "project-shop", budget, hasUserNamespaces: false };
  const args = ["/proc/self/cgroup", "/proc/self/oom_score_adj"];
  const commands = () => [dependent(["cat", ...args]), confined("cat", args, { mounts: [{ source: "/proc" }] }).flat()];
  await cgroups.runFor(tenancy, async () => {
    await runProgram(["true"]);
    for (const command of commands()) {
      const output = await runProgram(command);
      expect(output).toContain(`:${PARENT}/work-shop/programs\n`);
      expect(output).toMatch(/^1000$/m);
    }
    const files = cgroupRoots().flatMap((root) =>
      ["max", "limit_in_bytes"].map((name) => `${root}${PARENT}/work-shop/memory.${name}`),
    );
    expect(files.filter((file) => existsSync(file)).map((file) => Number(readFileSync(file, "utf8")))).toEqual([
      2 ** 30,
    ]);
  });
  for (const command of commands()) expect(await runProgram(command)).not.toContain(PARENT);
  expect(cgroupRoots().filter((root) => existsSync(`${root}${PARENT}/work-shop`))).toEqual([]);
});
