import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ManualClock } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished, vi } from "vitest";
import { IngressProxy, type IngressProxyOptions } from "./ingress-proxy.ts";

it("frequent changes do not postpone an update forever", async () => {
  const dir = mkdtempSync(join(tmpdir(), "ingress-"));
  const clock = new ManualClock();
  const listeners: (() => void)[] = [];
  const informer = { list: vi.fn(() => []), onChange: (listener: () => void) => listeners.push(listener) };
  const informers = { ingresses: informer, ingressClasses: informer, services: informer, slices: informer };
  const proxy = new IngressProxy({ dir, informers, clock, log: silentLogger } as unknown as IngressProxyOptions);
  onTestFinished(() => {
    proxy.stop();
    rmSync(dir, { recursive: true });
  });
  await proxy.start();
  for (let i = 0; i < 60; i++) {
    clock.advance(100);
    for (const listener of listeners) listener();
  }
  expect(informer.list).toHaveBeenCalled();
});
