import { expect, it } from "vitest";
import { JobThread } from "./job-thread.ts";

const PROGRAM = `import { parentPort } from "node:worker_threads";
parentPort.on("message", (job) => {
  for (const all = []; job === "grow"; ) all.push({ all });
  while (job === "spin");
  parentPort.postMessage(job);
});`;

it.each([
  ["spin", "time", { timeoutMs: 3000 }],
  ["grow", "memory", { maxHeapMb: 16 }],
])("ends the job %s at its limit of %s, and runs the next", async (job, limit, limits) => {
  const program = new URL(`data:text/javascript,${encodeURIComponent(PROGRAM)}`);
  const thread = new JobThread<string, string>({ program, maxWaitingPerUser: 1, exceeded: (one) => one, ...limits });
  const [hostile, next] = [job, "next"].map((name) => thread.run(name, { name, groups: [] }));
  await expect(hostile).rejects.toMatchObject({ code: "RequestEntityTooLarge", message: limit });
  expect(await next).toBe("next");
});
