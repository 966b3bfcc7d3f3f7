import { type Deployment, type KubeObject, type Project, podTemplateOf } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import {
  type Edit,
  type StoredSecret,
  convert,
  loadProject,
  settingsOf,
  withEdit as editVersion,
} from "@trireme/compose";
import { COMPOSE_MANAGER, CONFIG_CHECKSUM } from "@trireme/contracts";
import { expect, it } from "vitest";
import { editRequest } from "./edit.ts";
import { type Deployed, planOf } from "./plan.ts";
import { idOf, selectedObjects } from "./selection.ts";
import type { ProjectStore } from "./store.ts";
import { submitRelease } from "./submit.ts";
import { recordedChanges, summarize } from "./summary/summary.ts";
import { WEB_CODEC } from "./web-codec.ts";

const stored = (value: string): StoredSecret[] => [{ name: "db-key", data: { DB_KEY: btoa(value) } }];

function converted(services: object, secrets = stored("1")): KubeObject[] {
  const text = JSON.stringify({ services });
  const file = { type: "file", bytes: text.length, mode: 0o644, uid: 0, gid: 0 } as const;
  const paths: [string] = ["/shop/compose.yaml"];
  const files = {
    read: () => new TextEncoder().encode(text),
    list: () => [],
    stat: (path: string) => (paths.includes(path) ? file : undefined),
  };
  const { objects } = convert(loadProject({ paths, environment: new Map(), files, secrets }), { target: "trireme" });
  return objects.filter(({ kind }) => kind !== "Namespace");
}

const withEdit = (objects: KubeObject[], edit: Edit, secrets: StoredSecret[]) =>
  editVersion({ objects }, edit, secrets);
const web = (more: object) => ({ web: { image: "shop", ports: ["80"], restart: "always", ...more } });
const variable = (name: string, value?: string): Edit => ({
  type: "variable",
  service: "web",
  name,
  ...(value !== undefined && { value }),
});
const host = (name: string, port?: number): Edit => ({ type: "host", host: name, backend: { service: "web", port } });
const hosts = (...names: string[]) => ({ "x-trireme": { host: names } });
const sums = (objects: KubeObject[]) =>
  objects.flatMap((one) => podTemplateOf(one) ?? []).map(({ metadata }) => metadata?.annotations?.[CONFIG_CHECKSUM]);

/** Drops the record of the edit, and the checksum, which only has to change. */
const comparable = (objects: readonly KubeObject[]): unknown =>
  JSON.parse(
    JSON.stringify(Object.fromEntries(objects.map((one) => [idOf(one), one])), (key, value: unknown) =>
      key === CONFIG_CHECKSUM || (key === "annotations" && Object.keys(value ?? {}).join() === "trireme.dev/edited")
        ? undefined
        : value,
    ),
  );

function plan(old: readonly KubeObject[], next: readonly KubeObject[]) {
  return summarize(
    [...Map.groupBy([...old, ...next], idOf)].map(([id, [object]]) => {
      const [before, after] = [old, next].map((all) => all.find((one) => idOf(one) === id));
      const update = JSON.stringify(before) === JSON.stringify(after) ? "unchanged" : "configured";
      return { object: object!, before, after, result: !before ? "created" : after ? update : "deleted" };
    }),
  );
}

it.each<[object, Edit, object]>([
  [{ environment: { A: "a", C: "c" } }, variable("B", "$(A) $$"), { environment: { A: "a", B: "$$(A) $$$$", C: "c" } }],
  [{ environment: { A: "a" } }, variable("A", ""), { environment: { A: "" } }],
  [{ environment: { A: "a" } }, variable("A"), {}],
  [{}, variable("PASSWORD", "new"), { environment: { PASSWORD: "new" } }],
  [
    { environment: { TOKEN: "t", PASSWORD: "old" } },
    variable("PASSWORD", "new"),
    { environment: { TOKEN: "t", PASSWORD: "new" } },
  ],
  [{ environment: { PASSWORD: "old" } }, variable("PASSWORD"), {}],
  [{ environment: { PASSWORD: "old" } }, variable("PASSWORD", "${DB_KEY}"), { environment: { PASSWORD: "${DB_KEY}" } }],
  [{ environment: { A: "a" } }, variable("A", "db:${DB_KEY} $${X}"), { environment: { A: "db:${DB_KEY} $${X}" } }],
  [{ environment: { A: "${DB_KEY}" } }, variable("A", "a"), { environment: { A: "a" } }],
  [{}, host("shop.example.com"), hosts("shop.example.com")],
  [hosts("a.example.com"), host("b.localhost", 80), hosts("a.example.com", "b.localhost")],
  [hosts("a.example.com", "b.example.com"), { type: "host", host: "a.example.com" }, hosts("b.example.com")],
  [hosts("a.example.com"), { type: "host", host: "a.example.com" }, {}],
])("edits %j by %j into the objects of the edited file", (before, edit, after) => {
  expect(comparable(withEdit(converted(web(before)), edit, stored("1")))).toEqual(comparable(converted(web(after))));
});

it("shows variables as an edit takes them, and hides passwords", () => {
  const environment = { A: "$$(B) $${X} ${DB_KEY}", B: "${DB_KEY}", PASSWORD: "hunter2" };
  expect(settingsOf(converted(web({ environment })))[0]!.variables).toEqual([
    { name: "A", value: "$(B) $${X} ${DB_KEY}" },
    { name: "B", value: "${DB_KEY}" },
    { name: "PASSWORD", value: undefined },
  ]);
});

it("restarts a service for a new password, and the dependents with `restart`", () => {
  const depends_on = { web: { condition: "service_started", restart: true } };
  const before = converted({
    ...web({ environment: { PASSWORD: "old" } }),
    front: { image: "f", depends_on },
    other: { image: "o" },
  });
  const after = sums(withEdit(before, variable("PASSWORD", "new"), []));
  expect(after.filter((sum, i) => sum !== sums(before)[i])).toHaveLength(2);
});

it("restarts the users of a stored secret as the next apply would", () => {
  const services = { ...web({ environment: { A: "${DB_KEY}" } }), other: { image: "o" } };
  const edited = withEdit(converted(services), { type: "secret", name: "DB_KEY" }, stored("2"));
  expect(edited).toEqual(converted(services, stored("2")));
  expect(recordedChanges(plan(converted(services), edited))).toEqual([
    "web: secret DB_KEY changed, by `tri secret set`",
  ]);
});

it("routes a host to a port that the Service lacks", () => {
  const edited = withEdit(converted(web({})), host("a.example.com", 3000), []);
  expect(edited.find((one) => idOf(one) === "Service/web")).toMatchObject({
    spec: { ports: [{ port: 3000 }, { port: 80 }] },
  });
});

const PROTECTED = {
  labels: {
    "traefik.http.routers.web.rule": "Host(`a.example.com`)",
    "traefik.http.routers.web.middlewares": "staff",
    "traefik.http.middlewares.staff.ipallowlist.sourcerange": "10.0.0.0/8",
  },
};

it.each<[object, Edit, string]>([
  [PROTECTED, host("b.example.com"), "settings of a reverse proxy"],
  [hosts("a.example.com"), host("a.example.com"), "already leads to web"],
  [{}, host("https://a.example.com"), "not a host name"],
  [{ ports: [] }, host("a.example.com"), "port of web is unknown"],
  [{}, variable("A", "${TYPO}"), "no secret TYPO"],
  [{ environment: { A: "a" } }, variable("A", "a"), "A is unchanged"],
  [{}, variable("A B", ""), "not a valid name"],
])("rejects an edit of %j by %j", (before, edit, message) => {
  expect(() => withEdit(converted(web(before)), edit, [])).toThrow(message);
});

it("the plan of the file names the edits that it undoes", () => {
  const file = converted(web({ environment: { A: "a" } }));
  const edited = withEdit(withEdit(file, variable("A", "b"), []), host("a.example.com"), []);
  expect(recordedChanges(plan(file, edited))).toEqual([
    "web: environment A changed",
    "web: environment TRI_HOST added",
    "web: hosts none -> a.example.com",
  ]);
  expect(recordedChanges(plan(edited, file))).toEqual([
    "web: environment TRI_HOST removed",
    "web: environment A changed, which undoes an edit in the web interface",
    "web: hosts a.example.com -> none, which undoes an edit in the web interface",
  ]);
  const adopted = converted(web({ environment: { A: "b" }, ...hosts("a.example.com") }));
  expect(recordedChanges(plan(edited, adopted))).toEqual(["web: the file has the edits of the web interface"]);
});

it("records no more than a spec may have", () => {
  const lines = recordedChanges(Array.from({ length: 30 }, () => ({ subject: "web", text: "x".repeat(300) })));
  expect([lines.length, lines[0]!.length, lines.at(-1)]).toEqual([12, 200, "and 19 more"]);
});

function deployed(outcome = "good", finished = "True"): Deployed {
  const other = { image: "o", expose: [80], ...hosts("old.example.com") };
  const objects = converted({
    ...web({ depends_on: ["db"], ...hosts("web.example.com") }),
    db: { image: "db" },
    other,
  });
  const entry = { revision: 1, secretName: "", digest: "", time: "", cause: "", outcome };
  const status = { observedGeneration: 4, revisions: [entry], conditions: [{ type: "Finished", status: finished }] };
  const project = { metadata: { name: "shop", uid: "u", generation: 4 }, spec: {}, status } as Project;
  const members = objects.map((one) => ({
    ...one,
    metadata: { ...one.metadata, managedFields: [{ manager: COMPOSE_MANAGER }] },
  }));
  const version = {
    name: "shop",
    objects,
    inactive: [],
    checksumKey: "k",
    declared: ["web", "db", "other"],
  };
  return { project, revisions: [{ ...entry, version }], members, claims: [], warnings: [] };
}

it("applies only the edited service and its dependencies, and requests only the new host", () => {
  const { spec } = editRequest(deployed(), host("new.example.com"), []);
  expect(spec).toMatchObject({ skipServices: ["other"], hosts: ["new.example.com"] });
  expect(editRequest(deployed("failed"), variable("A", "a"), []).spec.skipServices).toEqual([]);
});

it("adds a domain as a browser sends it", () => {
  const { spec, version } = editRequest(deployed(), host("Bücher.test"), []);
  expect(spec.hosts).toEqual(["xn--bcher-kva.test"]);
  expect(settingsOf(version.objects).flatMap((one) => one.hosts)).toContain("xn--bcher-kva.test");
});

it("deletes the Ingress of the last host, and nothing else", () => {
  const request = editRequest(deployed(), { type: "host", host: "web.example.com" }, []);
  const dryRuns = selectedObjects(request.version.objects, ["other"]).map((object) => ({
    result: "unchanged" as const,
    object: object as Deployment,
    before: object,
    after: object,
  }));
  const { changes, cautions } = planOf(request, dryRuns);
  expect([changes.filter(({ result }) => result === "deleted").map(({ object }) => idOf(object)), cautions]).toEqual([
    ["Ingress/web"],
    [],
  ]);
});

it("does not supersede a running release", () => {
  expect(() => editRequest(deployed("good", "False"), variable("A", "a"), [])).toThrow("A release is running");
});

it("does not overwrite a request that was made since the plan", async () => {
  const { project, revisions } = deployed();
  const submit = (generation: number): Promise<unknown> => {
    const patch = async (_: string, { body }: { body: { op: string; path: string; value: unknown }[] }) => {
      if (body.some(({ op, path, value }) => op === "test" && path === "/metadata/generation" && value !== generation))
        throw new TriremeError("Invalid", "operation 1: test failed");
    };
    const get = async () => ({ metadata: { ...project!.metadata, generation } });
    const store = { ...WEB_CODEC, name: "shop", projects: { get, patch }, secrets: { create: async () => ({}) } };
    return submitRelease(store as unknown as ProjectStore, revisions[0]!.version, { requestID: "tri-1" }, project);
  };
  await submit(4);
  await expect(submit(5)).rejects.toMatchObject({ code: "Conflict" });
});
