import { HOSTNAME_LABEL } from "@trireme/api";
import { systemClock } from "@trireme/base";
import { LOCAL_PATH_PROVISIONER, MAX_LOSS } from "@trireme/contracts";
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
