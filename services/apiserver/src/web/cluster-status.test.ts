import { HOST_LABEL } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { createCa, hostRecordName } from "@trireme/pki";
import { silentLogger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import { type ClusterStatusParts, ClusterStatusReader } from "./cluster-status.ts";

it("waits once for a frozen server or store, and shares calls", async () => {
  const clock = new ManualClock();
  const never = new Promise<never>(() => undefined);
  const hosts = ["s1", "dead", "frozen", "learner"].map((name) => ({
    object: {
      metadata: { name: hostRecordName(name), labels: { [HOST_LABEL]: "server" } },
      data: { role: "server", address: name, hostId: name },
    },
  }));
  const calls: string[] = [];
  const call = async (address: string): Promise<string> => {
    calls.push(address);
    if (address === "dead:1") throw new Error("is unreachable");
    return address === "frozen:1" ? never : JSON.stringify({ raft: { role: "learner" } });
  };
  let isClosed = false;
  const reader = new ClusterStatusReader({
    config: { name: "s1", address: "s1", restPort: 1, pkiDir: "/nonexistent" },
    cache: { of: () => ({ range: () => hosts }), usage: { largest: () => [] } },
    peers: { call },
    connectOwnMember: () => ({ status: () => never, close: async () => (isClosed = true) }),
    actors: async () => '{"actors":[]}',
    tls: await createCa("test"),
    clock,
    log: silentLogger,
  } as unknown as ClusterStatusParts);
  const reads = Promise.all([reader.read(), reader.read()]);
  await new Promise((resolve) => setImmediate(resolve));
  clock.advance(900);
  const servers = [
    { name: "dead", problem: "is unreachable" },
    { name: "frozen", problem: "no response within 900 ms" },
    { name: "learner", isLearner: true },
    { name: "s1", problem: "store: no response within 500 ms", isSlow: true, actors: [] },
  ];
  expect(await reads).toMatchObject([{ servers }, { servers }]);
  expect(calls).toHaveLength(3);
  expect(await reader.read()).toMatchObject({ servers });
  expect(calls.filter((address) => address === "frozen:1")).toHaveLength(1);
  clock.advance(30_000);
  expect(isClosed).toBe(true);
});
