import { issue } from "@trireme/pki";
import { createStoreClient } from "@trireme/store-client";
import { memoryTmpdir, startTickingClock } from "@trireme/fixtures";
import { expect, it, onTestFinished } from "vitest";
import { StoreHarness } from "../testing/app-harness.ts";

it("moves a busy client to the leader, and away when that stops, without losing or repeating an event", async () => {
  const harness = await StoreHarness.create(memoryTmpdir(), startTickingClock());
  onTestFinished(() => harness.close());
  const configs = await Promise.all(
    [1, 2, 3].map((i) => harness.config(`s${i}`, `127.1.7.${i}`, { electionMs: 2000 })),
  );
  const initialCluster = new Map(configs.flatMap((config) => [...config.initialCluster]));
  await Promise.all(configs.map((config) => harness.start({ ...config, initialCluster })));
  const leads = ({ name }: { name: string }): boolean => harness.apps.get(name)!.replica.status().role === "leader";
  await expect.poll(() => configs.some(leads)).toBe(true);
  const ordered = configs.toSorted((a, b) => Number(leads(a)) - Number(leads(b)));
  const endpoints = ordered.map(({ address, clientPort }) => `${address}:${clientPort}`);
  const pair = await issue({ ca: harness.ca, cn: "apiserver:s1", o: "trireme:apiservers", client: true });
  const client = createStoreClient({ endpoints, tls: harness.files(pair) });
  onTestFinished(() => client.close());

  const written: number[] = [];
  const seen: number[] = [];
  client.watch(
    { key: "k", startRevision: 1 },
    { onEvents: (events) => seen.push(...events.map(({ kv }) => kv.modRevision)), onEnd() {} },
  );
  const write = async (count: number): Promise<string> => {
    const results = await Promise.all(
      Array.from({ length: count }, () => client.put({ key: "k", value: Buffer.of(1) })),
    );
    written.push(...results.map(({ revision }) => revision));
    return (await client.status()).endpoint;
  };
  expect(await write(1)).toBe(endpoints[0]);
  await expect.poll(() => write(100), { interval: 1 }).toBe(endpoints[2]);

  await harness.stop(ordered[2]!.name);
  await expect.poll(() => client.readRevision()).toBeGreaterThan(0);
  expect(await write(10)).not.toBe(endpoints[2]);
  await expect.poll(() => seen).toEqual(written.toSorted((a, b) => a - b));
});
