import { INGRESSES, type Ingress, type KubeObject, PROJECTS, type Project, type Resource } from "@trireme/api";
import { INGRESS_CONTROLLER, UNDO_MANAGER, planIngresses, projectUser, webIngress } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ADMIN, type Fixture, callerNamed, startPipeline } from "../../../testing/fixture.ts";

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
      apiVersion: "rbac.authorization.k8s.io/v1",
      kind: "RoleBinding",
      metadata: { name: "tenant" },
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

it("an Ingress whose class appears later gets no route or certificate for the host of another namespace", async () => {
  const late = async (host: string): Promise<KubeObject> => {
    const spec = { ...hosts(host), tls: [{ secretName: "s" }], ingressClassName: "late" };
    return patch(await fixture.create(ingress("default", spec), tenant), {}, { annotations: null });
  };
  const all = [
    await late("late.test"),
    await late("free.test"),
    await fixture.create(ingress("shop", hosts("late.test"))),
  ];
  const { certificates, problems, routes } = planIngresses(all as Ingress[], () => undefined);
  const own = routes.filter(({ target }) => target.startsWith("default:"));
  expect([...own, ...certificates].map(({ host }) => host)).toEqual(["free.test", "free.test"]);
  expect(problems[0]?.message).toContain("host late.test belongs to another namespace");
});

it("an administrator's undo does not restore an Ingress for the host of another namespace", async () => {
  await fixture.create(ingress("shop", hosts("undone.test")));
  const target = { resource: INGRESSES as Resource, namespace: "default", name: undefined };
  const undo = fixture.pipeline.create(ADMIN, target, ingress("default", hosts("undone.test")), {
    fieldManager: UNDO_MANAGER,
  });
  await expect(undo).rejects.toThrow("an undo does not share hosts");
});

it("a host keeps its owner while its class is missing", async () => {
  await fixture.create(ingress("shop", { ...hosts("idle.test"), ingressClassName: "missing" }));
  await expect(fixture.create(ingress("default", hosts("idle.test")), tenant)).rejects.toThrow(REFUSAL);
});

it("a release shares only the hosts that an author with the permission has requested", async () => {
  const metadata = { namespace: "default", name: "default" };
  const target = { resource: PROJECTS as Resource, ...metadata };
  const write = async (spec: object, caller = ADMIN) =>
    ((await fixture.pipeline.patch(caller, target, { type: "merge", body: { spec } })).object as Project).spec;
  const release = () => fixture.create(ingress("default", hosts("next.test")), callerNamed(projectUser("default")));
  // The tenant requests the host while it is free.
  const spec = { hosts: ["next.test"], sharedHosts: ["shop/next.test"] };
  await fixture.create({ apiVersion: "trireme.dev/v1", kind: "Project", metadata, spec } as KubeObject, tenant);
  await fixture.create(ingress("shop", hosts("next.test")));
  await write({ requestID: "again" });
  await expect(release()).rejects.toThrow(REFUSAL);
  await expect(write(spec, tenant)).rejects.toThrow(REFUSAL);
  expect(await write({ hosts: spec.hosts })).not.toHaveProperty("hosts");
  expect((await write({ hosts: spec.hosts }, tenant)).sharedHosts).toContain("shop/next.test");
  await release();
});

it("the web interface shares its host with no other namespace, even if admission has missed that", async () => {
  const web = (host: string) => ({ ...webIngress(host, undefined), apiVersion, kind: "Ingress" });
  const ofOwnClass = (one: Ingress) => ({ ...one, spec: { ...one.spec, ingressClassName: "own" } });
  for (const host of ["shop.example", "tri.shop.example"])
    await expect(fixture.create(ofOwnClass(web(host)))).rejects.toThrow("cannot share the host");
  await fixture.create(ofOwnClass(web("tri.test")));
  const other = ingress("shop", { ...hosts("tri.test"), tls: [{ secretName: "own" }] });
  await expect(fixture.create(other)).rejects.toThrow("cannot share the host");
  const { certificates, routes } = planIngresses([other as Ingress, web("tri.test")], () => undefined);
  expect([...certificates.map(({ namespace }) => namespace), ...routes.map(({ target }) => target)]).toEqual([
    "kube-system",
    "kube-system:web-interface:kubernetes:443",
  ]);
});
