import type { KubeObject, Service } from "@trireme/api";
import { GRANTS, NETWORKS, NETWORK_LABEL, REACHES_PROJECTS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { indexTenants } from "./tenants.ts";

const service = (namespace: string, networks: string): Service => ({
  metadata: { namespace, name: "db", annotations: { [NETWORKS]: networks } },
  spec: {},
});
const NAMESPACES: Record<string, Omit<KubeObject["metadata"], "name">> = {
  shop: {
    annotations: { [GRANTS]: "" },
    labels: { [`${NETWORK_LABEL}edge-net`]: "true", [`${NETWORK_LABEL}blog-default`]: "true" },
  },
  monitoring: { labels: { [REACHES_PROJECTS]: "true" } },
  baseline: { labels: { "pod-security.kubernetes.io/enforce": "baseline" } },
};
const tenants = indexTenants(
  [
    service("shop", "edge_net,blog_default,private,wiki_default"),
    service("proxy", "edge_net"),
    service("bank", "private"),
  ],
  (name) => (name === "new" ? undefined : { metadata: { name, ...NAMESPACES[name] } }),
);

it("counts the namespaces of limited users as tenants, and those that are not cached yet", () => {
  expect(["shop", "new", "blog", "baseline"].filter((one) => tenants.has(one))).toEqual(["shop", "new"]);
});

it.each([
  ["the tenant itself", "shop", true],
  ["a namespace that reaches all projects", "monitoring", true],
  ["a member of a network to which the tenant is admitted", "proxy", true],
  ["the owner of such a network", "blog", true],
  ["a member of a network that the tenant only names", "bank", false],
  ["the owner of such a network", "wiki", false],
  ["any other namespace", "default", false],
])("decides on %s", (_, client, isAdmitted) => expect(tenants.admits("shop", client)).toBe(isAdmitted));
