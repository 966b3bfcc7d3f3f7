import { JOBS, type KubeObject, PODS, type Pod } from "@trireme/api";
import { DEPENDS_ON, NAME_LABEL } from "@trireme/contracts";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { DependencyController } from "./controller.ts";

const metadata = { name: "migrate", namespace: "shop", labels: { [NAME_LABEL]: "migrate" } };

/** The informers have a completed task and a newer pod that waits for it, but no bookmark. */
function setUp(): FakeCluster {
  const cluster = new FakeCluster();
  cluster.put(JOBS, { metadata, status: { conditions: [{ type: "Complete", status: "True" }] } } as KubeObject);
  const pod: Pod = {
    metadata: { name: "web", namespace: "shop", annotations: { [DEPENDS_ON]: "migrate=completed" } },
    spec: { containers: [], schedulingGates: [{ name: DEPENDS_ON }] },
  };
  cluster.put(PODS, pod);
  cluster.put(JOBS, { metadata: { name: "undelivered", namespace: "other" } });
  cluster.deliver(2);
  return cluster;
}

async function gatesAfterReconciling(cluster: FakeCluster): Promise<unknown> {
  await new DependencyController(cluster.context).reconcile("shop/web");
  return (cluster.list("pods")[0] as Pod).spec.schedulingGates;
}

it("releases a pod without waiting for a bookmark", async () => {
  expect(await gatesAfterReconciling(setUp())).toEqual([{ name: DEPENDS_ON, $patch: "delete" }]);
});

it("does not release a pod for the cached task of an earlier version", async () => {
  const cluster = setUp();
  cluster.put(JOBS, { metadata });
  expect(await gatesAfterReconciling(cluster)).toEqual([{ name: DEPENDS_ON }]);
});
