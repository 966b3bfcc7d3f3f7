import { setImmediate } from "node:timers/promises";
import { LEASES, type Node } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import { Registration, type RegistrationOptions } from "./registration.ts";

it("checks again after the running check if the Node changes meanwhile", async () => {
  const clock = new ManualClock();
  const stored = Promise.withResolvers<object>();
  const writes: string[] = [];
  const write = <T>(name: string, result: T): T => {
    writes.push(name);
    return result;
  };
  const leases = { get: async () => ({}), update: () => write("lease", stored.promise) };
  const nodes = { create: async (node: Node) => node, updateStatus: async (node: Node) => write("status", node) };
  let healthReads = 0;
  let notify: (change: { object: Node }) => void = () => {};
  const registration = new Registration({
    client: { resource: (resource: unknown) => (resource === LEASES ? leases : nodes) },
    machine: {
      name: "n1",
      cpus: 2,
      memoryBytes: 1024,
      diskBytes: 1024,
      allocatable: { cpuMilli: 1, memoryBytes: 1024 },
    },
    health: { read: async () => ({ pressures: new Set(), reads: healthReads++ }) },
    images: { read: () => undefined },
    bus: { status: () => "connected" },
    nodes: {
      get: () => undefined,
      onChange: (listener: typeof notify) => {
        notify = listener;
      },
    },
    network: { onNode: () => {} },
    kernel: {},
    clock,
    log: silentLogger,
  } as unknown as RegistrationOptions);
  const settle = async (): Promise<void> => {
    clock.advance(0);
    await setImmediate();
  };
  const object = await registration.start();
  await settle();
  notify({ object });
  await settle();
  expect(writes).toEqual(["lease"]);
  stored.resolve({});
  await settle();
  const before = healthReads;
  await settle();
  expect(healthReads).toBe(before + 1);
  expect(writes).toEqual(["lease", "status"]);
});
