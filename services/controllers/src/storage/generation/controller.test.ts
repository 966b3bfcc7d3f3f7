import { ENDPOINTS, HOSTNAME_LABEL, NODES, type Node, PERSISTENTVOLUMES, type PersistentVolume } from "@trireme/api";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { GenerationController } from "./controller.ts";

it("does not delete a lock that another member has taken, and follows that member first", async () => {
  const cluster = new FakeCluster();
  const controller = new GenerationController(cluster.context);
  const members = ["n0", "n1"].map((node) => ({ node, token: `of-${node}` }));
  const status = { data: { copies: { standbys: { id: "g", workload: "db", members, phase: "Ending" } } } };
  const metadata = { name: "pv", labels: { [HOSTNAME_LABEL]: "n0" } };
  const spec = { claimRef: { namespace: "ns" }, local: { path: "/root/pv" } };
  const lead = (leader: string) =>
    cluster.put(ENDPOINTS, { metadata: { name: "db-g", namespace: "ns", annotations: { leader } } });
  cluster.put(PERSISTENTVOLUMES, { metadata, spec, status } as PersistentVolume);
  cluster.put(NODES, { metadata: { name: "n0" } });
  lead("db-0");
  cluster.deliver();
  lead("db-1");
  await expect(controller.reconcile("pv")).rejects.toMatchObject({ code: "Conflict" });
  for (let step = 0; step < 3; step++) {
    cluster.deliver();
    await controller.reconcile("pv");
  }
  expect(cluster.list("endpoints")).toEqual([]);
  expect(cluster.list("persistentvolumes")[0]).toHaveProperty("status.data.ended", [
    { epoch: 0, home: "n1", outcome: "Continued", generation: "g" },
  ]);
});

it("reconciles the volumes when a node becomes ready, and not for its other changes", () => {
  const cluster = new FakeCluster();
  const report = (status: string): void => {
    cluster.put(NODES, { metadata: { name: "n0" }, status: { conditions: [{ type: "Ready", status }] } } as Node);
    cluster.deliver();
  };
  cluster.put(PERSISTENTVOLUMES, { metadata: { name: "pv" } });
  report("Unknown");
  const keys: string[] = [];
  new GenerationController(cluster.context).watch((key) => keys.push(key));
  keys.length = 0;
  for (const status of ["True", "True"]) report(status);
  expect(keys).toEqual(["pv"]);
});
