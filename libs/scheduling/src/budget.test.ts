import { COPY_MARK, MEMORY_BUDGET, type Pod } from "@trireme/api";
import { createPrng } from "@trireme/base";
import { expect, it } from "vitest";
import { clusterOf, schedule } from "./index.ts";

const pod = (namespace: string, memory: string, nodeName?: string): Pod => ({
  metadata: { name: `${memory}-${nodeName}`, namespace, uid: `${namespace}-${memory}-${nodeName}` },
  spec: { containers: [{ name: "c", resources: { requests: { memory } } }], ...(nodeName && { nodeName }) },
});

it("lets a project and its clones reserve no more of a node than their budget", () => {
  const cluster = clusterOf({
    nodes: [{ metadata: { name: "n1" }, status: { allocatable: { cpu: "2", memory: "8Gi", pods: "110" } } }],
    pods: [pod("clone", "1Gi", "n1"), pod("other", "1Gi", "n1")],
    namespaces: [
      { metadata: { name: "shop", annotations: { [MEMORY_BUDGET]: "2Gi" } } },
      { metadata: { name: "clone", annotations: { [COPY_MARK]: '{"source":"shop"}' } } },
    ],
  });
  const place = (one: Pod) => schedule(cluster, one, createPrng(1));
  for (const one of [pod("shop", "1Gi"), pod("shop", "0"), pod("other", "4Gi")])
    expect(place(one)).toMatchObject({ node: "n1" });
  expect(place(pod("shop", "1025Mi"))).toMatchObject({
    message: expect.stringContaining("the project's memory budget"),
  });
});
