import { HOSTNAME_LABEL } from "@trireme/api";
import { systemClock } from "@trireme/base";
import { LOCAL_PATH_PROVISIONER, MAX_LOSS } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished, vi } from "vitest";
import { FreshCopies, type FreshCopiesOptions } from "./fresh-copies.ts";

it("copies at the interval of a lowered limit, without waiting for the earlier interval", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const annotations = { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER, [MAX_LOSS]: "24h" };
  const volume = {
    metadata: { name: "pv", annotations, labels: { [HOSTNAME_LABEL]: "n1" } },
    spec: { local: { path: "/pv" }, claimRef: { namespace: "ns", name: "data" } },
    status: { phase: "Bound" },
  };
  const runFor = vi.fn<() => Promise<void>>(async () => {});
  const copies = new FreshCopies({
    node: "n1",
    informer: { hasSynced: true, list: () => [volume], onChange: () => () => {} },
    nodes: { hasSynced: true, get: () => ({ status: { conditions: [{ type: "Ready", status: "True" }] } }) },
    pods: { hasSynced: true, list: () => [] },
    store: { holdersOf: () => [{ node: "n2" }] },
    clock: systemClock,
    uptime: Date.now,
    runFor,
  } as unknown as FreshCopiesOptions);
  copies.start();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(runFor).toHaveBeenCalledTimes(1);
  annotations[MAX_LOSS] = "2m";
  await vi.advanceTimersByTimeAsync(20_000);
  expect(runFor).toHaveBeenCalledTimes(3);
  copies.stop();
});

/** Starts the copies of one volume that is due every 15 s. `job` replaces a copy, and `log` has its starts and failures. */
function start(job: () => Promise<void>) {
  vi.useFakeTimers({ now: 0 });
  onTestFinished(() => void vi.useRealTimers());
  const volumeOf = (name: string, more: object) => ({
    metadata: {
      name,
      annotations: { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER, ...more },
      labels: { [HOSTNAME_LABEL]: "n1" },
    },
    spec: { local: { path: "/pv" }, claimRef: { namespace: "ns", name } },
    status: { phase: "Bound" },
  });
  const state = {
    volumes: [volumeOf("pv", { [MAX_LOSS]: "2m" }), volumeOf("plain", {})],
    holders: [{ node: "n2" }],
    pods: [] as object[],
    ready: "True",
  };
  const log: unknown[] = [];
  const copies = new FreshCopies({
    node: "n1",
    informer: { hasSynced: true, list: () => state.volumes, onChange: () => () => log.push("unsubscribed") },
    nodes: { hasSynced: true, get: () => ({ status: { conditions: [{ type: "Ready", status: state.ready }] } }) },
    pods: { hasSynced: true, list: () => state.pods },
    store: { holdersOf: () => state.holders },
    fences: { fail: async (_: unknown, problem: string) => log.push(problem) },
    clock: systemClock,
    uptime: Date.now,
    runFor() {
      log.push(Date.now());
      return job();
    },
    log: silentLogger,
  } as unknown as FreshCopiesOptions);
  copies.start();
  return { copies, log, state };
}

it("reports each failed copy, and doubles the delay up to the interval", async () => {
  const { copies, log } = start(() => Promise.reject(new Error("x".repeat(400))));
  await vi.advanceTimersByTimeAsync(45_000);
  expect(log).toEqual([1000, 3000, 7000, 15_000, 30_000, 45_000].flatMap((at) => [at, "x".repeat(300)]));
  expect(copies.isCopying("pv")).toBe(false);
});

it("starts no copy without a holder, or if another volume keeps a pod on the node", async () => {
  const { log, state } = start(async () => {});
  const holders = state.holders.splice(0);
  await vi.advanceTimersByTimeAsync(1000);
  const volumes = ["pv", "plain"].map((claimName) => ({ persistentVolumeClaim: { claimName } }));
  Object.assign(state, { holders, pods: [{ metadata: { namespace: "ns" }, spec: { volumes } }] });
  await vi.advanceTimersByTimeAsync(2000);
  expect(log).toEqual(["no other node is ready to hold a copy", "its pods also mount plain, which has no max_loss"]);
});

it.each([
  [{}, ["failed"]],
  [{ ready: "False" }, []],
  [{ volumes: [] }, []],
  [undefined, ["unsubscribed"]],
])("reports the failure of a running copy unless it was cancelled: %j", async (changes, expected) => {
  const job = Promise.withResolvers<void>();
  const { copies, log, state } = start(() => job.promise);
  await vi.advanceTimersByTimeAsync(20_000);
  expect(copies.isCopying("pv")).toBe(true);
  if (changes === undefined) copies.stop();
  else Object.assign(state, changes);
  await vi.advanceTimersByTimeAsync(1000);
  job.reject(new Error("failed"));
  await vi.advanceTimersByTimeAsync(0);
  expect(log).toEqual([1000, ...expected]);
});

it.each([true, false])("takes a last copy that begins after the call, and returns its success: %s", async (works) => {
  const running = Promise.withResolvers<void>();
  const jobs = [() => running.promise, () => (works ? Promise.resolve() : Promise.reject(new Error("failed")))];
  const { copies, log } = start(() => jobs.shift()!());
  await vi.advanceTimersByTimeAsync(1500);
  const last = copies.copyAll(30_000).then((result) => log.push(result));
  running.resolve();
  await vi.advanceTimersByTimeAsync(1000);
  await last;
  expect(log).toEqual([1000, 2000, ...(works ? [] : ["failed"]), works]);
});
