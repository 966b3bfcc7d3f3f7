import { execFileSync } from "node:child_process";
import { expect, it } from "vitest";

it("polls without `process`, as in a browser", () => {
  const script = `delete globalThis.process;
    const { pollUntil } = await import(${JSON.stringify(`${import.meta.dirname}/index.ts`)});
    let count = 0;
    console.log(await pollUntil(() => ++count > 1, { intervalMs: 1, timeoutMs: 60000 }));`;
  expect(execFileSync(process.execPath, ["--input-type=module", "--eval", script], { encoding: "utf8" })).toContain(
    "true",
  );
});
