import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ManualClock } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished, vi } from "vitest";
import { IngressProxy } from "./ingress-proxy.ts";

it("frequent changes do not postpone an update", async () => {
  const dir = mkdtempSync(join(tmpdir(), "ingress-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const clock = new ManualClock();
  const listeners: (() => void)[] = [];
  const informer = { list: vi.fn<() => []>(() => []), onChange: (listener: () => void) => listeners.push(listener) };
  const informers = { ingresses: informer, ingressClasses: informer, services: informer, slices: informer };
  const proxy = new IngressProxy({ dir, clock, informers, settings: informer, log: silentLogger } as never);
  await proxy.start();
  for (let change = 0; change < 10; change++) {
    for (const listener of listeners) listener();
    clock.advance(100);
  }
  proxy.stop();
  expect(informer.list).toHaveBeenCalled();
});

it("reports no error if the last Ingress is deleted while endpoints are applied", async () => {
  const log = { ...silentLogger, info: vi.fn<() => void>() };
  const proxy = new IngressProxy({ dir: "/absent", clock: new ManualClock(), network: () => ({}), log } as never);
  const servers = async () => {
    Reflect.set(proxy, "plan", undefined);
    return new Map();
  };
  Object.assign(proxy, { plan: { targets: [] }, haproxy: { servers } });
  await proxy.applyEndpoints([]);
  expect(log.info).not.toHaveBeenCalled();
});
