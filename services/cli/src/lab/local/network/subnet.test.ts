import { describe, expect, it } from "vitest";
import { planCluster } from "../cluster-plan.ts";
import { chooseSubnet, overlapWarnings } from "./subnet.ts";

const choose = (taken: number[], ...routes: string[]) =>
  chooseSubnet(
    new Set(taken),
    routes.map((dst) => ({ dst })),
  );

describe("chooseSubnet", () => {
  it("ignores default routes, also those of a VPN", () => {
    expect(choose([], "default", "0.0.0.0/1", "128.0.0.0/1")).toEqual({ index: 1 });
  });

  it("skips other clusters, networks and single addresses", () => {
    expect(choose([4], "172.30.0.0/23", "172.30.2.128/25", "172.30.3.9")).toEqual({ index: 5 });
  });

  it("uses another range if a network takes the whole one", () => {
    expect(choose([1], "172.30.0.0/16")).toEqual({ prefix: "10.230", index: 2 });
    expect(choose([], "172.16.0.0/12", "10.0.0.0/8")).toEqual({ prefix: "198.18", index: 1 });
    expect(() => choose([], "172.16.0.0/12", "10.0.0.0/8", "198.18.0.0/15")).toThrow("no subnet in 172.30.0.0/16");
  });
});

describe("overlapWarnings", () => {
  const plan = planCluster({ name: "a", index: 7, servers: 1, nodes: 1, httpsPort: 6443, grpcPort: 6444 }, "/x");
  const own = { dst: "172.30.7.0/24", dev: "tri7" };

  it("ignores the cluster's own route", () => {
    expect(overlapWarnings(plan, [own])).toEqual([]);
  });

  it("names each range that hides a network", () => {
    expect(overlapWarnings(plan, [own, { dst: "172.30.0.0/16", dev: "br-1" }, { dst: "10.96.4.0/24" }])).toEqual([
      expect.stringContaining("the subnet 172.30.7.0/24 overlaps this machine's route 172.30.0.0/16"),
      expect.stringContaining("the Service range 10.96.0.0/16 overlaps this machine's route 10.96.4.0/24"),
    ]);
  });
});
