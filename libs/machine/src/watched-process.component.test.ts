import { expect, it } from "vitest";
import { runTool } from "./tool.ts";
import { dependent } from "./watched-process.ts";

it("a dependent program is the first that the OOM killer takes", async () => {
  const [program, ...args] = dependent(["cat", "/proc/self/oom_score_adj"]);
  expect((await runTool(program!, args)).trim()).toBe("1000");
});

it("a dependent program also starts in a sandbox, whose /proc is read-only", async () => {
  const sandbox = ["--mount", "sh", "-ec", 'mount -n -o remount,bind,ro /proc; exec "$@"', "sh"];
  expect((await runTool("unshare", [...sandbox, ...dependent(["echo", "started"])])).trim()).toBe("started");
});
