import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Pod } from "@trireme/api";
import type { Clock } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { afterAll, expect, it } from "vitest";
import { UsageRecorder } from "./usage-recorder.ts";

const START = 6_000_000 * 300_000;
const dir = mkdtempSync(join(tmpdir(), "trireme-usage-"));
afterAll(() => rmSync(dir, { recursive: true }));

async function open(file: string): Promise<UsageRecorder> {
  const get = (namespace: string, name: string) => ({ metadata: { namespace, name, uid: name } }) as Pod;
  const clock = { now: () => START, after: () => () => undefined } as unknown as Clock;
  const recorder = new UsageRecorder({ file: join(dir, file), node: "n1", pods: { get }, clock, log: silentLogger });
  await recorder.start();
  return recorder;
}

function add(recorder: UsageRecorder, seconds: number, value: number, pod = "shop/web"): void {
  const usage = { cpuMillis: value, memoryBytes: value, windowMs: 1 };
  recorder.add({
    v: 1,
    node: "n1",
    atMs: START + seconds * 1000,
    ...usage,
    pods: { [pod]: { ...usage, containers: {} } },
  });
}

const query = (stepMs: number, steps: number, start = START) => ({ limit: 2000, grid: { start, stepMs, steps } });

it("keeps the mean of CPU and the peak of memory at both resolutions, across a restart", async () => {
  const first = await open("restart");
  add(first, 0, 10);
  add(first, 2, 30);
  await first.stop();
  const recorder = await open("restart");
  add(recorder, 31, 50);
  const fine = { cpuMillicores: [20, null, 50, null], memoryBytes: [30, null, 50, null] };
  expect(recorder.query(query(15_000, 4)).series).toEqual([{ namespace: "shop", name: "web", ...fine }]);
  expect(recorder.query({ ...query(300_000, 1), node: "*" }).series).toEqual([
    { name: "n1", cpuMillicores: [30], memoryBytes: [50] },
  ]);
  expect(recorder.query({ ...query(15_000, 4), namespace: "other" }).series).toEqual([]);
  // One turn of the ring later, the old values must not appear as new ones.
  add(recorder, 15 * 259, 7);
  expect(recorder.query(query(15_000, 4, START + 15_000 * 256)).series[0]?.memoryBytes).toEqual([null, null, null, 7]);
});

it("drops the oldest pods of the namespace that has the most", async () => {
  const recorder = await open("bound");
  add(recorder, 0, 1);
  for (let n = 0; n < 1010; n++) add(recorder, 1 + n / 1000, 1, `noisy/job-${n}`);
  const names = recorder.query(query(15_000, 1)).series.map(({ name }) => name);
  expect([names.length, names.includes("web"), names.includes("job-0")]).toEqual([1000, true, false]);
});
