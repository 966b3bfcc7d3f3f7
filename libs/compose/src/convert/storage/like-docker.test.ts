import { HOSTNAME_LABEL, type PersistentVolumeClaim, podSpecOf, podTemplateOf } from "@trireme/api";
import { VOLUME_ANNOTATIONS, clusterSettings, defaultPodSecurity } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { projectOf } from "../../../testing/project.ts";
import { type Conversion, type Storage, convert, folderModeChanges, sharedVolumesOf } from "../../index.ts";

const machine = { node: "one", canShare: true };
const FILES = { "app.conf": "1", "tls.key": "2", token: "3" };

function applied(text: string, storage: Partial<Storage> = {}, { objects = [] }: Partial<Conversion> = {}): Conversion {
  const claims = objects.filter(({ kind }) => kind === "PersistentVolumeClaim") as PersistentVolumeClaim[];
  return convert(projectOf(text, FILES), {
    target: "trireme",
    storage: { claims, workloads: objects.filter(podSpecOf), ...storage },
  });
}
const paths = ({ volumes }: Conversion) => volumes.flatMap(({ folder }) => folder?.path ?? []).toSorted();
const templates = ({ objects }: Conversion) => objects.flatMap((one) => podTemplateOf(one) ?? []);

describe("read-only files", () => {
  const web = (keys = "") => `secrets: {token: {file: token}}
services: {web: {image: a, secrets: [token], volumes: [./app.conf:/a:ro, ./tls.key:/b:ro], ${keys}}}`;

  it.each([
    ["", ["app.conf", "tls.key"]],
    ["user: '7'", ["app.conf"]],
    ["x-trireme: {copy_files: true}", []],
  ])("with {%s}, the node's own are %j", (keys, names) => {
    expect(paths(applied(web(keys), { machine }))).toEqual(names.map((name) => `/shop/${name}`));
  });

  it("are saved for a rollback, unless they are secret or another machine applies", () => {
    const shared = applied(web(), { machine });
    expect(shared.savedFiles).toMatchObject([{ content: btoa("1"), mode: 0o644 }]);
    expect(applied(web(), {}, shared).savedFiles).toEqual([]);
  });

  it("keep their mode, so that an unchanged file restarts nothing", () => {
    const copied = applied(web());
    const shared = applied(web(), { machine });
    expect(templates(applied(web(), { machine }, copied))).toEqual(templates(copied));
    for (const from of [{}, { machine }]) expect(templates(applied(web(), from, shared))).toEqual(templates(shared));
    expect(paths(applied(web(), { machine, switched: ["web"] }, copied))).toHaveLength(2);
  });

  it("that turn into secrets become copies, unless another machine applies", () => {
    const mounted = applied("services: {web: {image: a, volumes: [./token:/run/secrets/token:ro]}}", { machine });
    const next = "services: {web: {image: a, secrets: [token]}}\nsecrets: {token: {file: token}}";
    expect([{ machine }, {}].map((from) => paths(applied(next, from, mounted)))).toEqual([[], ["/shop/token"]]);
  });
});

describe("the volume of another project", () => {
  const db = (keys: string) =>
    `services: {db: {image: postgres:16, volumes: [a:/var/lib/postgresql/data]}}\nvolumes: {a: {${keys}}}`;
  const lent = (namespace: string, source: string, level = "privileged") =>
    sharedVolumesOf({
      claims: [
        {
          metadata: { name: "x", namespace, uid: "1", annotations: { [VOLUME_ANNOTATIONS.source]: source } },
          spec: { volumeName: "pv" },
        },
      ],
      volumes: [
        {
          metadata: { name: "pv", labels: { [HOSTNAME_LABEL]: "one" } },
          spec: { claimRef: { uid: "1" }, local: { path: `/${namespace}` } },
        },
      ],
      pods: [],
      namespaces: [{ metadata: { name: namespace, labels: { "pod-security.kubernetes.io/enforce": level } } }],
      defaults: defaultPodSecurity(clusterSettings(undefined)),
    });
  const shared = lent("old", "docker:rows");

  it.each([
    ["name: rows", shared, ["/old"]],
    ["name: my_old_a, external: true", lent("my-old", "volume:a"), ["/my-old"]],
    ["", lent("old", "volume:a"), []],
    ["name: rows", lent("tenant", "docker:rows", "baseline"), []],
  ])("is found by its name, unless a tenant has it: %s", (keys, volumes, expected) => {
    const first = applied(db(keys), { shared: volumes });
    expect(paths(first)).toEqual(expected);
    expect(applied(db(keys), {}, first).objects).toEqual(first.objects);
  });

  it("does not replace a claim of the project", () => {
    expect(paths(applied(db("name: rows"), { shared }, applied(db("name: rows"))))).toEqual([]);
  });

  describe("with :ro", () => {
    const web = (mode: string) => `services: {web: {image: a, volumes: [a:/a:${mode}]}}\nvolumes: {a: {name: rows}}`;
    const folders = [{ volumeName: "shop.a.1", path: "/old", node: "one", readOnly: true }];

    it("is read-only on its node, until the file changes", () => {
      const first = applied(web("ro"), { shared });
      expect(first.volumes).toMatchObject([{ isReadOnly: true }]);
      expect(templates(first)[0]!.spec!.initContainers).toBeUndefined();
      const changes = (mode: string) => folderModeChanges(applied(web(mode), { folders }, first).volumes, folders, []);
      expect([changes("ro"), changes("rw")]).toMatchObject([[], [{ readOnly: false }]]);
    });

    it("does not get the mode of another volume whose claim a tenant has annotated with its path", () => {
      const others = [{ ...folders[0]!, volumeName: "shop.b.1" }];
      const { volumes } = applied(web("rw"), { folders: others }, applied(web("rw"), { shared }));
      expect(folderModeChanges(volumes, others, [])).toEqual([]);
    });
  });

  it("is not guessed, and gets no second database", () => {
    expect(() => applied(db("name: rows"), { shared: [...shared, ...lent("b", "docker:rows")] })).toThrow(
      "different volumes",
    );
    expect(() => applied(db("name: rows"), { shared: [{ ...shared[0]!, hasDatabase: true }] })).toThrow("corrupts");
  });
});

it("a scheduled service is a CronJob that keeps its data", () => {
  const job = (volume: string) =>
    `services: {job: {image: a, volumes: [${volume}:/d], x-trireme: {schedule: "@daily"}}}\nvolumes: {a: {}, b: {}}`;
  const first = applied(job("a"));
  expect(first.objects.find(podSpecOf)).toMatchObject({ kind: "CronJob", spec: { concurrencyPolicy: "Forbid" } });
  expect(() => applied(job("b"), {}, first)).toThrow("has its data in the volume a");
});

it.each([
  "restart: always",
  "restart: unless-stopped",
  "restart: 'on-failure:3'",
  "deploy: {restart_policy: {condition: any, max_attempts: 3}}",
])("a scheduled run has one attempt despite %s", (keys) => {
  const { objects, report } = applied(`services: {job: {image: a, ${keys}, x-trireme: {schedule: "@daily"}}}`);
  const spec = { backoffLimit: 0, template: { spec: { restartPolicy: "Never" } } };
  expect(objects.find(podSpecOf)).toMatchObject({ spec: { jobTemplate: { spec } } });
  expect(report).toContainEqual(expect.objectContaining({ reason: "a scheduled run has one attempt" }));
});

describe("renewed anonymous volumes", () => {
  const file = (keys: string) => `volumes: {data: {}}
services: {app: {image: a, ${keys}}, db: {image: a, volumes: [/own]}}`;
  const claimsOf = ({ objects }: Conversion) =>
    objects.filter(({ kind }) => kind === "PersistentVolumeClaim") as PersistentVolumeClaim[];
  const names = ({ volumes }: Conversion) => volumes.map(({ claim }) => claim);
  const renew = (text: string, before: Conversion) =>
    convert(projectOf(text), {
      target: "trireme",
      renewed: ["app"],
      storage: { claims: claimsOf(before), workloads: before.objects.filter(podSpecOf) },
    });

  it.each([
    ["volumes: [data:/data, /lib]", ["data", "app-lib-2", "db-own"]],
    ["volumes: [/lib], scale: 2", ["lib-2-app-0", "lib-2-app-1", "db-own"]],
  ])("with {%s}, the claims are %j from then on", (keys, expected) => {
    const before = applied(file(keys));
    const after = renew(file(keys), before);
    expect(names(after)).toEqual(expected);
    const claims = [
      ...claimsOf(before).filter(({ metadata }) => !expected.includes(metadata.name)),
      ...claimsOf(after),
    ];
    expect(names(applied(file(keys), { claims }, after))).toEqual(expected);
    // A failed release has returned to the old claims.
    expect(names(applied(file(keys), { claims }, before))).toEqual(names(before));
  });

  it("return on request", () => {
    const text = file("volumes: [/lib]");
    const after = renew(text, applied(text));
    expect(after.warnings.join()).toMatch(/app gets another volume at \/lib.*--reuse-volume app-lib`/);
    const claims = [claimsOf(applied(text))[0]!, ...claimsOf(after)];
    expect(names(applied(text, { claims, reuse: ["app-lib"] }, after))).toEqual(["app-lib", "db-own"]);
  });

  it("do not replace a named volume", () => {
    expect(() => renew(file("volumes: [/data]"), applied(file("volumes: [data:/data]")))).toThrow("has its data in");
  });
});
