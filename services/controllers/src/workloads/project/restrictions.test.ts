/** Goal: the controller removes no restriction for any client. Method: run the steps that read, plan and return. */
import { type Ingress, type KubeObject, type Project, type Secret, UNRESTRICTED } from "@trireme/api";
import type { ProjectVersion } from "@trireme/compose";
import { NGINX_PREFIX } from "@trireme/contracts";
import { type ProjectStore, WEB_CODEC, writeVersion } from "@trireme/release";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { checkpoint, entry, live, member, releasing, result, version } from "../../../testing/project-fixture.ts";
import { type Attempt, decidePlan } from "./apply.ts";
import type { Members } from "./members.ts";
import { Observer } from "./observer.ts";

const PASSWORD = { [`${NGINX_PREFIX}auth-type`]: "basic", [`${NGINX_PREFIX}auth-secret`]: "login" };

function ingress(name: string, path: string, annotations = {}): KubeObject {
  const paths = [{ path, pathType: "Prefix", backend: { service: { name: "web", port: { number: 80 } } } }];
  const content = { apiVersion: "networking.k8s.io/v1", spec: { rules: [{ host: "a.test", http: { paths } }] } };
  return member("Ingress", name, { namespace: "shop", annotations }, content);
}

const open = ingress("web", "/");
const locked = ingress("web", "/", PASSWORD);

function plan(members: KubeObject[], objects: KubeObject[], results = objects) {
  const attempts = objects.map((object, i): Attempt => ({ object, after: results[i]!, result: "changed" }));
  return decidePlan({ pods: [], ...releasing(objects), attempts, members });
}

it("applies nothing if a route would lose its password", () => {
  expect(plan([locked], [open]).status).toMatchObject({
    phase: "Failed",
    message: "nothing was applied",
    problems: [{ message: "a.test/ would lose its password" }],
  });
});

it("applies a version that says so, or whose route keeps a password that was added by hand", () => {
  expect(result(plan([locked], [ingress("web", "/", { [UNRESTRICTED]: "password" })]))).toBe("Apply");
  expect(result(plan([locked], [open], [locked]))).toBe("Apply");
});

it("deletes a restricted route before its successor is applied only if no open route gets its requests", () => {
  const old = ingress("old", "/admin", PASSWORD);
  const next = ingress("new", "/admin", PASSWORD);
  expect(checkpoint(plan([open, old], [open, next]))?.obsolete).toEqual([]);
  expect(checkpoint(plan([old], [next]))?.obsolete).toEqual(["Ingress/old"]);
});

/** Observes a project whose revision 1 is open, and whose revision 2 has applied a password. */
async function observe(change: (project: Project) => Project) {
  const stored: Secret[] = [];
  const secrets = { list: async () => ({ items: stored }), create: async (one: Secret) => stored.push(one) };
  const store = {
    ...WEB_CODEC,
    name: "shop",
    secrets,
    projects: { get: async () => project },
  } as unknown as ProjectStore;
  const first = await writeVersion(store, version(open));
  const second = await writeVersion(store, version(locked));
  const base = releasing([], { step: "Return", source: second }, { source: first }).project;
  const revisions = [
    { ...entry(1, "good"), ...first },
    { ...entry(2, "failed"), ...second },
  ];
  const project = change({ ...base, status: { ...base.status, revisions } });
  const members = {
    list: async () => [locked],
    live: async () => live([locked]),
    pins: async () => [],
    visit: async () => [],
  };
  const observer = new Observer(store, members as unknown as Members, new FakeCluster().context);
  return (await observer.observe(undefined)).observation;
}

const annotationsOf = ({ objects }: ProjectVersion) => (objects as Ingress[]).map((one) => one.metadata.annotations);

it("keeps the password in the return from a failed release", async () => {
  const { target } = (await observe((same) => same)) as { target: { revision: number; version: ProjectVersion } };
  expect([target.revision, annotationsOf(target.version)]).toEqual([1, [PASSWORD]]);
});

it("keeps the password in a requested rollback", async () => {
  const observation = (await observe(({ metadata, spec, status }) => ({
    metadata: { ...metadata, generation: 3 },
    spec: { ...spec, rollbackTo: 1 },
    status: status!,
  }))) as { rollbackTo: number; version: ProjectVersion };
  expect([observation.rollbackTo, annotationsOf(observation.version)]).toEqual([1, [PASSWORD]]);
});
