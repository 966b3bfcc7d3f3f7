import { INGRESSES, type Ingress, type KubeObject, type Resource } from "@trireme/api";
import { INGRESS_CONTROLLER, planIngresses } from "@trireme/extensions";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Fixture, callerNamed, startPipeline } from "../../../testing/fixture.ts";

const apiVersion = "networking.k8s.io/v1";
const tenant = callerNamed("tenant");
const REFUSAL = "is in use by an Ingress of another namespace";

function ingress(namespace: string, spec: object): KubeObject {
  const defaults = { ingressClassName: "own", defaultBackend: { service: { name: "web", port: { number: 80 } } } };
  const metadata = { namespace, name: `i${count++}` };
  return { apiVersion, kind: "Ingress", metadata, spec: { ...defaults, ...spec } } as KubeObject;
}

const hosts = (...names: string[]): object => ({ rules: names.map((host) => ({ host })) });

async function patch({ metadata: { name } }: KubeObject, spec: object, metadata = {}): Promise<KubeObject> {
  const target = { resource: INGRESSES as Resource, namespace: "default", name };
  return (await fixture.pipeline.patch(tenant, target, { type: "merge", body: { metadata, spec } }))
    .object as KubeObject;
}

let count = 0;
let fixture: Fixture;
beforeAll(async () => {
  fixture = await startPipeline();
  for (const object of [
    { apiVersion: "v1", kind: "Namespace", metadata: { name: "shop" } },
    { apiVersion, kind: "IngressClass", metadata: { name: "own" }, spec: { controller: INGRESS_CONTROLLER } },
    {
      ...{ apiVersion: "rbac.authorization.k8s.io/v1", kind: "RoleBinding", metadata: { name: "tenant" } },
      roleRef: { kind: "ClusterRole", name: "edit" },
      subjects: [{ kind: "User", name: "tenant" }],
    },
    ingress("shop", hosts("shop.example", "*.shop.example")),
  ]) {
    await fixture.create(object);
  }
});
afterAll(() => fixture.stop());

it.each([
  ["the host", hosts("shop.example")],
  ["a host below the wildcard", hosts("a.shop.example")],
  ["a wildcard above the host", hosts("*.example")],
  ["a certificate for the host", { ...hosts("own.test"), tls: [{ hosts: ["shop.example"], secretName: "s" }] }],
  ["a rule for all hosts, including those", hosts("")],
  ["a default backend for all hosts, including those", {}],
])("a tenant cannot have %s of another namespace", async (_, spec) => {
  await expect(fixture.create(ingress("default", spec), tenant)).rejects.toThrow(REFUSAL);
});

it("a tenant cannot get the host by an update", async () => {
  const own = await fixture.create(ingress("default", hosts("own.example")), tenant);
  await expect(patch(own, hosts("shop.example"))).rejects.toThrow(REFUSAL);
  const foreign = await fixture.create(ingress("default", { ...hosts("shop.example"), ingressClassName: "x" }), tenant);
  await expect(patch(foreign, { ingressClassName: "own" })).rejects.toThrow(REFUSAL);
});

it("an administrator can share a host, which both namespaces may use from then on", async () => {
  await fixture.create(ingress("shop", hosts("shared.test")));
  const shared = await fixture.create(ingress("default", hosts("shared.test")));
  await patch(shared, hosts("shared.test", "more.test"));
  await fixture.create(ingress("default", hosts("shared.test")), tenant);
});

it("only an administrator's default backend receives the requests for unknown hosts", async () => {
  const routed = (object: KubeObject): string[] =>
    planIngresses([object as Ingress], () => undefined).routes.map(({ host }) => host);
  const own = await fixture.create(ingress("default", hosts("a.test")), tenant);
  expect(routed(own)).toEqual(["a.test"]);
  expect(routed(await patch(own, {}, { annotations: null }))).toEqual(["a.test"]);
  const granted = await fixture.create(ingress("default", hosts("b.test")));
  expect(routed(await patch(granted, hosts("c.test")))).toEqual(["c.test", "_"]);
  const plain = await patch(granted, { defaultBackend: null });
  expect(routed(await patch(plain, (granted as Ingress).spec!))).toEqual(["b.test"]);
});
