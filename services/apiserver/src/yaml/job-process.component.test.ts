import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { JobProcess } from "./job-process.ts";

const dir = mkdtempSync(join(tmpdir(), "jobs-"));
afterAll(() => rmSync(dir, { recursive: true }));
const program = join(dir, "jobs.mjs");
writeFileSync(
  program,
  `import { serveJobs } from ${JSON.stringify(new URL("serve-jobs.ts", import.meta.url).href)};
let earlier;
serveJobs((job, ask) => {
  for (const all = []; job === "grow"; ) all.push({ all });
  for (const all = []; job === "leap"; ) all.push(Buffer.byteLength((all[0] ??= "€".repeat(1e8))), new Array(3e7));
  while (job === "spin");
  earlier?.("late");
  earlier = ask;
  return ask(job);
});`,
);

const jobs = (limits = {}) =>
  new JobProcess<string, string>({ program, maxWaitingPerUser: 1, exceeded: (one) => one, ...limits });

it.concurrent.each([
  ["spin", "time", { timeoutMs: 3000 }],
  ["grow", "memory", { maxHeapMb: 32 }],
  ["leap", "memory", { maxHeapMb: 32 }],
])("ends the job %s at its limit of %s, and runs the next", async (job, limit, limits) => {
  const child = jobs(limits);
  const [hostile, next] = [job, "next"].map((name) => child.run(name, { name, groups: [] }, async (text) => text));
  await expect(hostile).rejects.toMatchObject({ code: "RequestEntityTooLarge", message: limit });
  expect(await next).toBe("next");
});

it.concurrent("answers no question of a job that has ended", async () => {
  const child = jobs();
  const questions: unknown[] = [];
  for (const name of ["first", "second"])
    await child.run(name, { name, groups: [] }, async (one) => questions.push(one));
  expect(questions).toEqual(["first", "second"]);
});
