import { BUILT_IN } from "@trireme/api";
import { expect, it } from "vitest";
import { aggregatedDiscovery, apiGroup, resourcesInList, withVersions } from "../index.ts";

it("publishes the resources of other servers beside its own", () => {
  const verbs = ["get"];
  const resources = resourcesInList("custom.metrics.k8s.io", "v1beta1", {
    resources: [
      { name: "pods/requests", namespaced: true, kind: "MetricValueList", verbs },
      { name: "things", singularName: "thing", namespaced: false, kind: "Thing", verbs, shortNames: ["t"] },
      { name: 1 },
      null,
    ],
  });
  const other = { group: "custom.metrics.k8s.io", version: "v1beta1", resources };
  const served = withVersions(BUILT_IN, [
    other,
    { group: "gone.example.com", version: "v1", resources: [], isStale: true },
  ]);
  const { items } = aggregatedDiscovery(served, "/apis") as { items: { metadata: { name: string } }[] };
  expect(items.find(({ metadata }) => metadata.name === "apps")).toBeDefined();
  const responseKind = { group: "custom.metrics.k8s.io", version: "v1beta1", kind: "MetricValueList" };
  expect(items.slice(-2)).toMatchObject([
    {
      metadata: { name: "custom.metrics.k8s.io" },
      versions: [
        {
          freshness: "Current",
          resources: [
            {
              resource: "pods",
              scope: "Namespaced",
              verbs: [],
              subresources: [{ subresource: "requests", responseKind }],
            },
            { resource: "things", scope: "Cluster", shortNames: ["t"], verbs },
          ],
        },
      ],
    },
    { metadata: { name: "gone.example.com" }, versions: [{ freshness: "Stale", resources: [] }] },
  ]);
  expect(apiGroup(served, "gone.example.com")).toMatchObject({ preferredVersion: { version: "v1" } });
  expect(resourcesInList("a", "v1", "no list")).toEqual([]);
});
