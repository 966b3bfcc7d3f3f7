import { type MemberInfo, MvccStore } from "@trireme/mvcc";
import { expect, it } from "vitest";
import { Cluster, peerAddressOf } from "./cluster.ts";

const at = (address: string): MemberInfo => ({ id: 1n, name: "m1", peerUrls: [`https://${address}`], clientUrls: [] });

it("dials a peer at the address that it advertises, while the local state has its previous one", () => {
  const store = MvccStore.empty(1, [at("10.0.0.1:2380")]);
  const cluster = new Cluster({ id: 9n, self: 2n, name: "m2", peerUrls: ["https://10.0.0.2:2380"], store });
  expect(cluster.advertise(at("10.0.0.1:2380"))).toBe(false);
  expect(cluster.advertise(at("10.0.0.9:2380"))).toBe(true);
  expect([cluster.peer(1n)!, ...cluster.peers()].map(peerAddressOf)).toEqual(["10.0.0.9:2380", "10.0.0.9:2380"]);
  expect(cluster.members().map(peerAddressOf)).toEqual(["10.0.0.1:2380"]);
});
