import { BUILT_IN } from "@trireme/api";
import { expect, it } from "vitest";
import { aggregatedDiscovery, apiGroup, apiGroupList, apiResourceList, apiVersions } from "../index.ts";

it("returns the core group at /api and named groups at /apis", () => {
  const core = aggregatedDiscovery(BUILT_IN, "/api") as {
    items: { metadata: object; versions: { resources: object[] }[] }[];
  };
  expect(core.items.map((item) => item.metadata)).toEqual([{}]);
  expect(core.items[0]!.versions[0]!.resources).toContainEqual({
    resource: "pods",
    responseKind: { group: "", version: "v1", kind: "Pod" },
    scope: "Namespaced",
    singularResource: "pod",
    verbs: expect.arrayContaining(["list", "watch"]),
    shortNames: ["po"],
    categories: ["all"],
    subresources: expect.arrayContaining([
      { subresource: "log", responseKind: { group: "", version: "v1", kind: "Pod" }, verbs: ["get"] },
    ]),
  });
  const groups = aggregatedDiscovery(BUILT_IN, "/apis") as { items: { metadata: { name: string } }[] };
  expect(groups.items.map((item) => item.metadata.name)).toEqual([
    "apps",
    "batch",
    "discovery.k8s.io",
    "coordination.k8s.io",
    "autoscaling",
    "storage.k8s.io",
    "policy",
    "scheduling.k8s.io",
    "rbac.authorization.k8s.io",
    "apiextensions.k8s.io",
    "networking.k8s.io",
    "node.k8s.io",
    "certificates.k8s.io",
    "flowcontrol.apiserver.k8s.io",
    "admissionregistration.k8s.io",
    "apiregistration.k8s.io",
    "resource.k8s.io",
    "trireme.dev",
    "events.k8s.io",
    "authorization.k8s.io",
    "authentication.k8s.io",
    "metrics.k8s.io",
  ]);
});

it("lists the preferred version of a group first", () => {
  const versions = [
    { groupVersion: "autoscaling/v2", version: "v2" },
    { groupVersion: "autoscaling/v1", version: "v1" },
  ];
  expect(apiGroup(BUILT_IN, "autoscaling")).toMatchObject({ versions, preferredVersion: versions[0] });
  const { items } = aggregatedDiscovery(BUILT_IN, "/apis") as {
    items: { metadata: { name: string }; versions: { version: string; resources: { resource: string }[] }[] }[];
  };
  const found = items.filter(({ metadata }) => metadata.name === "autoscaling");
  expect(found.map((item) => item.versions.map(({ version }) => version))).toEqual([["v2", "v1"]]);
  for (const { resources } of found[0]!.versions) expect(resources[0]!.resource).toBe("horizontalpodautoscalers");
});

it("returns the documents of unaggregated discovery", () => {
  expect(apiVersions(BUILT_IN)).toMatchObject({ versions: ["v1"] });
  expect(apiGroupList(BUILT_IN)).toMatchObject({
    groups: expect.arrayContaining([
      expect.objectContaining({ name: "apps" }),
      expect.objectContaining({ name: "rbac.authorization.k8s.io" }),
    ]),
  });
  expect(apiGroup(BUILT_IN, "apps")).toMatchObject({ preferredVersion: { groupVersion: "apps/v1" } });
  expect(apiGroup(BUILT_IN, "")).toBeUndefined();
  expect(apiResourceList(BUILT_IN, "apps", "v2")).toBeUndefined();
  const apps = apiResourceList(BUILT_IN, "apps", "v1") as { resources: { name: string }[] };
  expect(apps.resources).toContainEqual(
    expect.objectContaining({ name: "deployments/scale", group: "autoscaling", kind: "Scale" }),
  );
  expect(apps.resources).toContainEqual(expect.objectContaining({ name: "deployments", kind: "Deployment" }));
});
