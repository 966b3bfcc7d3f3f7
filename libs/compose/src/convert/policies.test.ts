import { type KubeObject, type NetworkPolicy, labelSelectorMatches } from "@trireme/api";
import { ENFORCE_LABEL, NAME_LABEL } from "@trireme/contracts";
import { expect, it } from "vitest";
import { projectOf } from "../../testing/project.ts";
import { type Storage, convert } from "../index.ts";

/** Returns the project's state after an apply of services, each given as the content of a flow mapping. */
function applied(services: Record<string, string>, storage?: Storage) {
  const lines = Object.entries(services).map(([name, keys]) => `  ${name}: {image: app, ${keys}}`);
  const text = ["services:", ...lines, "networks: {back: {internal: true}, blog_default: {external: true}}"].join("\n");
  const { objects } = convert(projectOf(text), { target: "trireme", storage });
  const policies = objects.filter(({ kind }) => kind === "NetworkPolicy") as NetworkPolicy[];
  const specOf = (name: string) => policies.find(({ metadata }) => metadata.name === name)!.spec;
  /** Without the labels of a namespace, the pod is in the project. */
  const admits = (name: string, pod: Record<string, string>, namespace?: Record<string, string>): boolean =>
    specOf(name).ingress![0]!.from!.some(
      ({ namespaceSelector, podSelector = {} }) =>
        (namespaceSelector ? labelSelectorMatches(namespaceSelector, namespace) : namespace === undefined) &&
        labelSelectorMatches(podSelector, pod),
    );
  const clientsOf = (name: string) => ["api", "db", "web"].filter((one) => admits(name, { [NAME_LABEL]: one }));
  const workloads = objects.filter(({ kind }) => kind === "Deployment");
  return { claims: [], workloads, policies, specOf, admits, clientsOf };
}

const TIERS = { web: "ports: [80:81]", api: "networks: [default, back]", db: "networks: [back]" };

it("separates networks, and opens published ports", () => {
  const { clientsOf, specOf } = applied(TIERS);
  expect(clientsOf("db")).toEqual(["api", "db"]);
  expect(clientsOf("web")).toEqual(["api", "web"]);
  expect(specOf("db").policyTypes).toEqual(["Ingress", "Egress"]);
  expect(specOf("web").ingress![1]).toEqual({ ports: [{ port: 81, protocol: "TCP" }] });
  expect(applied({ ...TIERS, web: "profiles: [off]" }).clientsOf("db")).toEqual(["api", "db"]);
});

it("closes a service whose only network is internal in both directions", () => {
  const { egress, policyTypes } = applied({ db: TIERS.db }).specOf("db");
  expect(policyTypes).toEqual(["Ingress", "Egress"]);
  expect(egress!.filter(({ to }) => to === undefined)).toEqual([]);
});

const JOINED = { "network.trireme.dev/shop-default": "true" };
const TENANT = { [ENFORCE_LABEL]: "baseline" };
const BLOG = { "kubernetes.io/metadata.name": "blog" };

it.each([
  ["another project", { [NAME_LABEL]: "web" }, {}, false],
  ["a project on its network", JOINED, {}, true],
  ["a tenant that labels its pod", JOINED, TENANT, false],
  ["a tenant whose namespace has the label", {}, { ...TENANT, ...JOINED }, true],
  ["the owner of its external network", {}, BLOG, true],
  ["a tenant with that name", {}, { ...BLOG, ...TENANT }, false],
])("a service and %s", (_, pod, namespace, isAdmitted) => {
  expect(applied({ web: "networks: [default, blog_default]" }).admits("web", pod, namespace)).toBe(isAdmitted);
});

it.each([
  ["skipped", TIERS],
  ["orphaned", { db: TIERS.db }],
])("leaves the connections of a %s service as they are", (_, next) => {
  const open = { ...applied({ web: "", db: "" }), kept: ["web"] };
  expect(applied(next, open).clientsOf("db")).toContain("web");
  expect(applied(next, { ...open, policies: [] }).clientsOf("db")).toContain("web");
  expect(applied(next, { ...applied(TIERS), kept: ["web"] }).clientsOf("db")).not.toContain("web");
});

it("separates a service that returns from the orphan that excludes it", () => {
  const { policies, workloads } = applied(TIERS);
  const isLeft = ({ metadata }: KubeObject): boolean => metadata.name !== "db";
  const left = {
    claims: [],
    policies: policies.filter(isLeft),
    workloads: workloads.filter(isLeft),
    kept: ["api", "web"],
  };
  expect(applied({ db: TIERS.db }, left).clientsOf("db")).toEqual(["api", "db"]);
});

it("does not weaken a hand-written policy", () => {
  const custom: NetworkPolicy = { metadata: { name: "deny" }, spec: { podSelector: {}, policyTypes: ["Ingress"] } };
  const first = applied({ web: "" });
  expect(applied({ web: "" }, { ...first, policies: [custom] }).policies).toEqual([]);
  expect(applied({ web: "" }, { ...first, policies: [custom, ...first.policies] }).policies).toEqual(first.policies);
});
