import { type MemberInfo, MvccStore } from "@trireme/mvcc";
import { describe, expect, it } from "vitest";
import { Cluster } from "../peers/cluster.ts";
import { deriveInitialCluster, newMemberId } from "./initial-cluster.ts";
import { checkNotBootstrapped, findSelf, hasNewMember } from "./join.ts";

const member = (id: bigint, name = `m${id}`): MemberInfo => ({
  id,
  name,
  peerUrls: [`https://m${id}:2380`],
  clientUrls: [],
});

function clusterOf(remotes: readonly MemberInfo[] = []): { store: MvccStore; cluster: Cluster; ids: () => bigint[] } {
  const store = MvccStore.empty(1, [member(1n)]);
  const cluster = new Cluster({ id: 9n, self: 3n, name: "m3", peerUrls: ["https://m3:2380"], store, remotes });
  return { store, cluster, ids: () => cluster.peers().map(({ id }) => id) };
}

describe("the peers of a member", () => {
  it("include remotes that are not in the local state yet, but no removed members", () => {
    const { store, cluster, ids } = clusterOf([member(1n), member(2n), member(3n)]);
    expect(ids()).toEqual([1n, 2n]);
    // A leader whose memberAdd entry has not been applied locally yet.
    cluster.addRemote(member(4n));
    expect([ids(), cluster.peer(4n)?.name, cluster.members().length]).toEqual([[1n, 2n, 4n], "m4", 1]);
    store.apply(2, { type: "memberAdd", member: member(4n, "") });
    store.apply(3, { type: "memberAdd", member: member(2n) });
    store.apply(4, { type: "memberRemove", id: 2n });
    expect([ids(), cluster.peer(4n)?.name, cluster.peer(2n)]).toEqual([[1n, 4n], "", undefined]);
    cluster.addRemote(member(2n));
    expect(ids()).toEqual([1n, 4n]);
  });

  it("are limited", () => {
    const { cluster, ids } = clusterOf();
    for (let id = 10n; id < 100n; id++) cluster.addRemote(member(id));
    expect(ids()).toHaveLength(17);
  });
});

describe("the first start", () => {
  const founding = deriveInitialCluster({
    name: "b",
    clusterToken: "t",
    initialCluster: new Map([
      ["b", "10.0.0.2:2380"],
      ["a", "10.0.0.1:2380"],
    ]),
  });

  it("derives the same IDs on all members, and others with another token", () => {
    const again = deriveInitialCluster({
      name: "a",
      clusterToken: "t",
      initialCluster: new Map([
        ["a", "10.0.0.1:2380"],
        ["b", "10.0.0.2:2380"],
      ]),
    });
    expect(again).toMatchObject({ clusterId: founding.clusterId, members: founding.members });
    const other = deriveInitialCluster({
      name: "a",
      clusterToken: "u",
      initialCluster: new Map([["a", "10.0.0.1:2380"]]),
    });
    expect(other.clusterId).not.toBe(founding.clusterId);
    const wrong = { name: "x", clusterToken: "t", initialCluster: new Map([["a", "10.0.0.1:2380"]]) };
    expect(() => deriveInitialCluster(wrong)).toThrow("--name=x is not in --initial-cluster, which has a");
  });

  it("fails if the cluster is already running and this member was started or removed", () => {
    const { clusterId, self, members } = founding;
    const running = (clientUrls: string[], removed: bigint[] = []) => [
      { clusterId, members: members.map((each) => ({ ...each, clientUrls })), removed },
    ];
    expect(() => checkNotBootstrapped(founding, [])).not.toThrow();
    expect(() => checkNotBootstrapped(founding, running([]))).not.toThrow();
    expect(() => checkNotBootstrapped(founding, running(["https://x:2379"]))).toThrow("has already been bootstrapped");
    expect(() => checkNotBootstrapped(founding, running([], [self]))).toThrow("permanently removed");
    const another = running(["https://x:2379"]).map((each) => ({ ...each, clusterId: 1n }));
    expect(() => checkNotBootstrapped(founding, another)).not.toThrow();
  });

  it("does not join under an ID that any peer reports as started or removed", () => {
    const old = member(1n);
    const added = { ...member(1n), id: 2n };
    const lagging = { clusterId: 9n, members: [old], removed: [] };
    const started = { ...lagging, members: [{ ...old, clientUrls: ["https://m1:2379"] }] };
    expect(() => findSelf([lagging, started], "m1:2380")).toThrow("must not use its old ID");
    expect(hasNewMember([lagging, started], "m1:2380")).toBe(false);
    expect(findSelf([lagging, { ...lagging, members: [added], removed: [1n] }], "m1:2380").self).toBe(2n);
  });

  it("finds the ID of a joining member by its peer address", () => {
    const { clusterId, members } = founding;
    const running = [
      { clusterId, members: [], removed: [] },
      { clusterId, members, removed: [] },
    ];
    expect(findSelf(running, "10.0.0.1:2380")).toMatchObject({ clusterId, self: members[0]!.id });
    expect(() => findSelf(running, "10.0.0.3:2380")).toThrow("member add NAME --peer-urls=https://10.0.0.3:2380");
    expect(() => findSelf([], "10.0.0.3:2380")).toThrow("no member of the existing cluster is reachable");
    const urls = ["https://10.0.0.1:2380"];
    expect(newMemberId(clusterId, urls, "1")).not.toBe(newMemberId(clusterId, urls, "2"));
  });
});
