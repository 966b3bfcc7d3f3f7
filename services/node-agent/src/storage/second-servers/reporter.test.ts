import { SECOND_SERVERS } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { expect, it } from "vitest";
import { SecondServerReporter } from "./reporter.ts";

type Options = ConstructorParameters<typeof SecondServerReporter>[0];

/** Returns the patches of one report of a node without databases. */
async function patchesOf(annotations: object, hasSynced: boolean): Promise<unknown[]> {
  const patches: unknown[] = [];
  const periods: (() => void)[] = [];
  const after = (_: number, run: () => void): (() => void) => {
    periods.push(run);
    return () => {};
  };
  const reporter = new SecondServerReporter({
    node: "n1",
    nodes: { get: () => ({ metadata: { name: "n1", annotations } }) },
    pods: { hasSynced, list: () => [] },
    client: { resource: () => ({ patch: async (_: string, { body }: { body: object }) => patches.push(body) }) },
    clock: { now: () => 0, monotonic: () => 0, after },
  } as unknown as Options);
  reporter.start();
  periods[0]!();
  await expect.poll(() => periods).toHaveLength(2);
  return patches;
}

it("ends the report of a second server once it knows the pods, and otherwise writes nothing", async () => {
  const reported = { [SECOND_SERVERS]: "uid/data/7//" };
  expect(await patchesOf(reported, true)).toEqual([{ metadata: { annotations: { [SECOND_SERVERS]: null } } }]);
  expect([await patchesOf(reported, false), await patchesOf({}, true)]).toEqual([[], []]);
});

it("starts no further report after a stop", async () => {
  const clock = new ManualClock();
  let reports = 0;
  const reporter = new SecondServerReporter({ nodes: { get: () => void reports++ }, clock } as unknown as Options);
  const passPeriod = async (): Promise<number> => {
    clock.advance(10_000);
    await new Promise(setImmediate);
    return reports;
  };
  reporter.start();
  expect([await passPeriod(), await passPeriod()]).toEqual([1, 2]);
  reporter.stop();
  expect(await passPeriod()).toBe(2);
});
