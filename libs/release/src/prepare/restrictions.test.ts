import type { Api, KubeObject, ResourceName, Service } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { NGINX_PREFIX, PROXY_PREFIX, SOURCE_RANGES } from "@trireme/contracts";
import { expect, it } from "vitest";
import { restrictedLike } from "./restrictions.ts";

const ALLOWED = `${NGINX_PREFIX}allowlist-source-range`;
const LOGIN = `${NGINX_PREFIX}auth-secret`;
const PUBLISHED = { type: "LoadBalancer" };

const object = (kind: string, name: string, spec: object, annotations = {}) =>
  ({ kind, metadata: { name, annotations }, spec }) as KubeObject;

const apiOf = (list: (kind: string, namespace: string) => KubeObject[]) =>
  ({
    resource: ({ resource }: ResourceName, namespace: string) => ({
      list: async () => ({ items: list(resource === "services" ? "Service" : "Ingress", namespace) }),
    }),
  }) as unknown as Api;

const apiWith = (...live: KubeObject[]): Api =>
  apiOf((kind, namespace) => live.filter((one) => namespace === "blog" && one.kind === kind));

it("does not publish a port that has source ranges in the original", async () => {
  const api = apiWith(
    object("Service", "field", { ...PUBLISHED, loadBalancerSourceRanges: ["192.0.2.0/24"] }),
    object("Service", "annotated", PUBLISHED, { [SOURCE_RANGES]: "192.0.2.0/24" }),
    object("Service", "open", PUBLISHED),
    object("Service", "inner", { type: "ClusterIP" }),
  );
  const file = ["field", "annotated", "open", "inner", "new"].map((name) => object("Service", name, PUBLISHED));
  const notes: string[] = [];
  const objects = (await restrictedLike(api, "blog", file, (text) => notes.push(text))) as Service[];
  const closed = objects.filter(({ spec }) => spec.type === "ClusterIP");
  expect(closed.map(({ metadata }) => metadata.name)).toEqual(["field", "annotated"]);
  expect(notes).toHaveLength(2);
});

it("keeps the restrictions of the original's Ingress for which the file has no value", async () => {
  const live = { [ALLOWED]: "192.0.2.0/24", [LOGIN]: "users", [`${NGINX_PREFIX}rewrite-target`]: "/new" };
  const file = [object("Ingress", "web", {}, { [LOGIN]: "testers" }), object("Deployment", "web", {})];
  const objects = await restrictedLike(apiWith(object("Ingress", "web", {}, live)), "blog", file, () => {});
  expect(objects.map(({ metadata }) => metadata.annotations)).toEqual([
    { [ALLOWED]: "192.0.2.0/24", [LOGIN]: "testers" },
    {},
  ]);
});

it("keeps the format of a password with its Secret", async () => {
  const live = { [LOGIN]: "login", [`${PROXY_PREFIX}logins`]: "true" };
  const api = apiWith(object("Ingress", "web", {}, live));
  const [copy] = await restrictedLike(api, "blog", [object("Ingress", "web", {})], () => {});
  expect(copy!.metadata.annotations).toEqual(live);
});

it("warns a user that may not read the original", async () => {
  const api = apiOf(() => {
    throw new TriremeError("Forbidden", "no role");
  });
  const notes: string[] = [];
  await restrictedLike(api, "blog", [], (text) => notes.push(text));
  expect(notes).toEqual([expect.stringMatching(/^warning: /)]);
});
