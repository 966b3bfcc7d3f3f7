import { NODES, type Node } from "@trireme/api";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { ClusterDnsController } from "./controller.ts";

it("reacts at once when a node becomes Ready or stops being Ready, and later to other nodes", () => {
  const cluster = new FakeCluster();
  const queued: string[] = [];
  new ClusterDnsController(cluster.context, "10.96.0.0/16").watch((key) => queued.push(key));
  const report = (status: "True" | "False"): number => {
    queued.length = 0;
    const node: Node = { metadata: { name: "n1" }, status: { conditions: [{ type: "Ready", status }] } };
    cluster.put(NODES, node);
    cluster.deliver();
    return queued.length;
  };
  expect(report("False")).toBe(0);
  cluster.clock.advance(2000);
  expect(queued).toHaveLength(1);
  expect([report("True"), report("False")]).toEqual([1, 1]);
});
