import { statfsSync } from "node:fs";
import { ManualClock } from "@trireme/base";
import { UsageCache, createMemoryHub } from "@trireme/bus";
import { silentLogger as log } from "@trireme/telemetry";
import { expect, it, vi } from "vitest";
import { UsageSampler } from "./sampler.ts";

it("publishes the node's requests and disk", async () => {
  const bus = createMemoryHub().connect();
  const clock = new ManualClock(0);
  const dir = import.meta.dirname;
  const cache = new UsageCache(clock);
  cache.subscribe(bus);
  const web = { windowMs: 30_000, requests: 2, errors: 1, latencyMs: 0.5 };
  const sources = {
    cgroups: { pathOf: () => "/" },
    dir,
    index: { running: () => [] },
    traffic: { sample: async () => ({ traffic: { "n/web": web } }) },
  };
  const sampler = new UsageSampler({ ...sources, bus, node: "n1", clock, log });
  sampler.start();
  const disk = await vi.waitUntil(async () => {
    clock.advance(2000);
    await bus.flush();
    return cache.node("n1")?.disk;
  });
  sampler.stop();
  const { bavail, blocks, bsize } = statfsSync(dir);
  expect([cache.traffic("n", "web"), disk.capacityBytes]).toEqual([web, blocks * bsize]);
  expect(disk.usedBytes / disk.capacityBytes).toBeCloseTo(1 - bavail / blocks, 1);
});
