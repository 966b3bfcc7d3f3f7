import type { Forecast } from "@trireme/controller";
import { expect, it } from "vitest";
import { createProgress } from "../../shared/progress.ts";
import { type RebootOptions, rebootInTurn } from "./reboot.ts";
import type { Shortfalls } from "./shortfalls.ts";

const WHOLE: Shortfalls = { protection: [], replicas: ["shop/broken lacks a ready replica"] };
const WEB = { namespace: "shop", workload: "statefulset/web" };

/** `after` returns the shortfalls once these machines have rebooted. A service cannot leave the node b. */
function setUp(after: (rebooted: readonly string[]) => Partial<Shortfalls> = () => ({})) {
  const rebooted: string[] = [];
  const cluster = {
    machines: ["a", "b", "c"].map((name) => ({ name, isNode: true })),
    shortfalls: async () => ({ ...WHOLE, ...after(rebooted) }),
    forecastDrain: async (node: string) =>
      ({
        moves: [{ ...WEB, pending: "no node" }],
        unavailable: node === "b" ? [{ ...WEB, downSeconds: null }] : [],
      }) as unknown as Forecast,
    reboot: async (name: string) => void rebooted.push(name),
  };
  const defaults = {
    names: [],
    timeoutMs: 0,
    stableMs: 0,
    isDryRun: false,
    confirm: async () => {},
    progress: createProgress(() => {}),
  };
  return {
    rebooted,
    run: (options: Partial<RebootOptions> = {}) => rebootInTurn(cluster, { ...defaults, ...options }),
  };
}

it("reboots each machine, beside a service that was broken before", async () => {
  const { rebooted, run } = setUp();
  await run();
  expect(rebooted).toEqual(["a", "b", "c"]);
});

it("reboots nothing in a dry run, for an unknown name, without consent, or if the cluster is not whole", async () => {
  const { rebooted, run } = setUp();
  await run({ isDryRun: true });
  await expect(run({ names: ["a", "d"] })).rejects.toThrow('no machine "d"');
  const confirm = (text: string) => Promise.reject(new Error(text));
  await expect(run({ confirm })).rejects.toThrow("The reboot of b stops web of shop");
  const broken = setUp(() => ({ protection: ["node c is not ready"] }));
  await expect(broken.run()).rejects.toThrow("node c is not ready");
  expect([...rebooted, ...broken.rebooted]).toEqual([]);
});

it.each(["protection", "replicas"])("stops if the cluster does not regain its %s, and names the rest", async (part) => {
  const { rebooted, run } = setUp((done) => (done.length > 0 ? { [part]: ["something is missing"] } : {}));
  await expect(run()).rejects.toMatchObject({ outcome: expect.stringContaining("`tri cluster reboot b c`") });
  expect(rebooted).toEqual(["a"]);
});

it("stops if it cannot read the cluster after a reboot", async () => {
  const { rebooted, run } = setUp((done) => {
    if (done.length > 0) throw new Error("connection refused");
    return {};
  });
  await expect(run()).rejects.toThrow("connection refused");
  expect(rebooted).toEqual(["a"]);
});

it("stops if the cluster has not been whole for long enough", async () => {
  const { rebooted, run } = setUp();
  await expect(run({ stableMs: 10_000 })).rejects.toThrow("has not stayed whole");
  expect(rebooted).toEqual(["a"]);
});

it("reboots nothing if a machine fails while the question is open", async () => {
  const protection: string[] = [];
  const { rebooted, run } = setUp(() => ({ protection }));
  await expect(run({ confirm: async () => void protection.push("node c is not ready") })).rejects.toThrow("node c");
  expect(rebooted).toEqual([]);
});
