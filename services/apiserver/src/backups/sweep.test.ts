import type { Holder, Repository } from "@trireme/machine";
import { expect, it } from "vitest";
import { policyOf } from "./retention.ts";
import { Sweep, type SweepOptions } from "./sweep.ts";

const DAY = 86_400_000;
const sweep = (changes: Partial<SweepOptions> = {}): Sweep =>
  new Sweep({
    ...policyOf(30, (ms) => 100 * DAY - ms),
    owners: [{ claim: "shop/db", project: "live", since: 0, granted: "shop/granted" }],
    namespace: (name) => ({ metadata: { name, uid: "live" } }),
    minExpired: 1,
    signal: new AbortController().signal,
    ...changes,
  });

it("removes only the repositories that have not been needed for the whole period", async () => {
  const calls: string[] = [];
  const holder = (node: string, path: string, day: number): Partial<Holder> => ({
    node,
    repositories: async () => [{ path, usedAt: day * DAY }],
    snapshots: async () => [{ id: "", fullId: "", at: day * DAY, arrivedAt: day * DAY, tags: [] }],
    markUsed: async () => void calls.push(`mark ${node}`),
    remove: async () => void calls.push(`remove ${node}`),
  });
  const holders = [
    holder("former", "shop/files/live", 1),
    holder("newest", "shop/files/live", 2),
    holder("just deleted", "shop/files/second", 71),
    holder("long deleted", "shop/files/first", 69),
    holder("granted", "shop/granted/first", 1),
  ];
  await sweep().peers(holders as Holder[], async (path) => ({ path, password: "", cacheDir: "" }));
  expect(calls).toEqual(["remove former", "mark newest", "remove long deleted", "mark granted"]);
});

it("leaves the snapshots of other projects in a shared repository", async () => {
  const removed: string[] = [];
  const repository: Partial<Repository> = {
    list: async () =>
      ["old", "live", "live"].map((uid, at) => ({ id: "", fullId: `${at}`, at, tags: [`project=${uid}`] })),
    async forget(ids) {
      removed.push(...ids);
    },
  };
  await sweep().offSite(() => repository as Repository);
  expect(removed).toEqual(["1"]);
});

it("removes a set from all its repositories at once, and reports its instant but not that of a draft", async () => {
  const owners = ["shop/db", "shop/files"].map((claim) => ({ claim, project: "live", since: 0, granted: undefined }));
  const snapshots = [1, 2].map((at) => ({ id: "", fullId: "", at, tags: [] }));
  const open = (path: string): Partial<Repository> => ({
    list: async () => [...snapshots, ...(path.endsWith("db") ? [{ ...snapshots[1]!, tags: ["draft"] }] : [])],
    forget: async () => {},
  });
  const pass = sweep({ owners, minExpired: 2 });
  await pass.offSite((path) => open(path) as Repository);
  expect(pass.removed).toEqual(owners.map(({ claim }) => ({ path: `${claim}/live`, at: 1 })));
});

it("does not report a backup as removed if its removal has failed", async () => {
  const repository: Partial<Repository> = {
    list: async () => [1, 2].map((at) => ({ id: "", fullId: "", at, tags: [] })),
    forget: async () => Promise.reject(new Error("read-only file system")),
  };
  const pass = sweep();
  await pass.offSite(() => repository as Repository);
  expect([pass.removed, pass.problems]).toEqual([[], [expect.stringContaining("read-only file system")]]);
});
