import { type KubeObject, SECRETS, type Resource, type Secret } from "@trireme/api";
import { systemClock } from "@trireme/base";
import { TOKEN_SECRET_TYPE, type TokenData, joinSecretHash, tokenSecretName } from "@trireme/pki";
import { createMemoryStore } from "@trireme/store-client";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Fixture, startPipeline } from "../../../testing/fixture.ts";
import { ObjectStore } from "../../registry/object-store.ts";
import { ConsistentReads } from "../../storage/consistent-reads.ts";
import { JoinAdmission } from "./admission.ts";
import type { Joiner } from "./decide.ts";
import { cachedHosts } from "../../auth/node/host-records.ts";
import { recordFirstServer } from "./record-host.ts";

/** Number of machines that join concurrently through three servers. */
const CROWD = 12;

let servers: Fixture[];
let admissions: JoinAdmission[];
let next = 0;

beforeAll(async () => {
  const store = createMemoryStore();
  servers = [await startPipeline(store), await startPipeline(store), await startPipeline(store)];
  const record = { name: "server1", role: "server", address: "10.0.0.1", hostId: "s" } as const;
  await recordFirstServer(servers[0]!.pipeline, record, 0);
  const reserved = { names: new Set<string>(), addresses: new Set<string>(), blocks: [] };
  admissions = servers.map(({ cache }) => {
    const parts = { store, objects: new ObjectStore(store, cache), cache, reads: new ConsistentReads(store, cache) };
    return new JoinAdmission({ ...parts, clock: systemClock, reserved });
  });
});
afterAll(async () => {
  for (const server of servers) await server.stop();
});

async function token(role = "node"): Promise<string> {
  const id = `token${next++}`;
  const data = { "token-id": id, "token-secret-hash": joinSecretHash("s"), "usage-trireme-join": role };
  const stringData = { ...data, expiration: "2999-01-01T00:00:00Z" } as TokenData;
  const metadata = { name: tokenSecretName(id), namespace: "kube-system" };
  await servers[0]!.create({
    apiVersion: "v1",
    kind: "Secret",
    metadata,
    type: TOKEN_SECRET_TYPE,
    stringData,
  } as KubeObject);
  return `${id}.s`;
}

/** Runs all joins concurrently. Returns the host ids of the admitted machines. */
async function race(joiners: readonly (Omit<Joiner, "source" | "hostId"> & { token: string })[]): Promise<string[]> {
  const joined = joiners.map(async ({ token: own, ...rest }, i) => {
    const joiner: Joiner = { ...rest, source: rest.address, hostId: `${rest.name}-${i}` };
    const sign = async () => ({ certificates: {}, bus: {} });
    await admissions[i % admissions.length]!.admit(own, joiner, sign);
    return joiner.hostId;
  });
  const outcomes = await Promise.allSettled(joined);
  const codes = outcomes.flatMap((one) => (one.status === "rejected" ? [(one.reason as { code: string }).code] : []));
  expect(codes.filter((code) => !["Conflict", "Unauthorized", "TooManyRequests"].includes(code))).toEqual([]);
  return outcomes.flatMap((one) => (one.status === "fulfilled" ? [one.value] : []));
}

const codeOf = (thrown: unknown): string => (thrown as { code: string }).code;

const crowd = <T>(one: (i: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: CROWD }, (_, i) => one(i)));

it("admits exactly one machine per name, address and token", async () => {
  const node = { role: "node" } as const;
  const names = await race(
    await crowd(async (i) => ({ ...node, name: "same", address: `10.0.1.${i}`, token: await token() })),
  );
  expect(names).toHaveLength(1);
  const addresses = await race(
    await crowd(async (i) => ({ ...node, name: `a${i}`, address: "10.0.2.1", token: await token() })),
  );
  expect(addresses).toHaveLength(1);
  const one = await token();
  const tokens = await race(await crowd(async (i) => ({ ...node, name: `t${i}`, address: `10.0.3.${i}`, token: one })));
  expect(tokens).toHaveLength(1);
  const roles = await race(
    await crowd(async (i) => {
      const role = i % 2 === 0 ? ("node" as const) : ("server" as const);
      return { role, name: "both", address: `10.0.4.${i}`, token: await token(role) };
    }),
  );
  expect(roles).toHaveLength(1);
  await servers[0]!.pipeline
    .get(
      { user: { name: "admin", groups: ["system:masters"] }, userAgent: "" },
      { resource: SECRETS as Resource, namespace: "kube-system", name: tokenSecretName(one.split(".")[0]!) },
    )
    .then(({ object }) => {
      const user = Buffer.from((object as Secret).data!["used-by-host"]!, "base64").toString();
      expect(user).toBe(tokens[0]);
    });
  const recorded = cachedHosts(servers[0]!.cache).map(({ hostId }) => hostId);
  expect(recorded.toSorted()).toEqual(["s", ...names, ...addresses, ...tokens, ...roles].toSorted());
});

it("admits all machines without conflicts", async () => {
  const joined = await race(
    await crowd(async (i) => ({ role: "node", name: `n${i}`, address: `10.0.5.${i}`, token: await token() }) as const),
  );
  expect(joined).toHaveLength(CROWD);
});

it("queues one join per token, and drops those of disconnected machines", async () => {
  const slow = await token();
  const other = await token();
  const gone = await token();
  const joinerOf = (i: number): Joiner => {
    const address = `10.0.6.${i}`;
    return { role: "node", name: `w${i}`, address, source: address, hostId: `w${i}` };
  };
  let finish = (): void => {};
  const signing = new Promise<void>((resolve) => (finish = resolve));
  const signed = { certificates: {}, bus: {} };
  const admission = admissions[0]!;
  const first = admission.admit(slow, joinerOf(1), () => signing.then(() => signed));
  await expect.poll(() => admission.admit(slow, joinerOf(1), async () => signed).catch(codeOf)).toBe("TooManyRequests");
  const second = admission.admit(other, joinerOf(2), async () => signed);
  const third = admission.admit(gone, joinerOf(3), async () => signed, AbortSignal.abort()).catch(codeOf);
  finish();
  expect(await Promise.all([first, second])).toMatchObject([{ signed }, { signed }]);
  expect(await third).toBe("Cancelled");
});

it("moves a node only to a free address from which it connects, and one of several that race for it", async () => {
  const sign = async () => ({ certificates: {}, bus: {} });
  const nodes = [1, 2, 3].map((i) => ({ role: "node" as const, name: `mover${i}`, address: `10.0.9.${i}` }));
  for (const node of nodes)
    await admissions[0]!.admit(await token(), { ...node, source: node.address, hostId: node.name }, sign);
  const move = (i: number, address: string, more: Partial<Joiner> = {}): Promise<string> =>
    admissions[i]!.move({ ...nodes[i]!, hostId: nodes[i]!.name, address, source: address, ...more }, sign).then(
      () => "moved",
      codeOf,
    );
  expect(await move(0, "10.0.9.2")).toBe("Conflict");
  expect(await move(0, "10.0.0.1")).toBe("Conflict");
  expect(await move(0, "10.0.9.9", { source: "10.0.9.1" })).toBe("Forbidden");
  expect(await move(0, "10.0.9.9", { hostId: "other" })).toBe("Forbidden");
  expect(await move(0, "10.0.9.9", { name: "server1", hostId: "s" })).toBe("Forbidden");
  const outcomes = await Promise.all(nodes.map((_, i) => move(i, "10.0.9.9")));
  expect(outcomes.toSorted()).toEqual(["Conflict", "Conflict", "moved"]);
  expect(await move(outcomes.indexOf("moved"), "10.0.9.9")).toBe("moved");
});

it("admits a machine that loses many races to the joins at another server", async () => {
  const signed = { certificates: {}, bus: {} };
  const join = async (server: number, n: number, sign = async () => signed) => {
    const name = `racer${n}`;
    const address = `10.0.99.${n}`;
    return admissions[server]!.admit(
      await token(),
      { role: "node", name, address, source: address, hostId: name },
      sign,
    );
  };
  let losses = 0;
  await join(0, 100, async () => {
    if (losses < 20) await join(1, ++losses);
    return signed;
  });
  expect(losses).toBe(20);
});
