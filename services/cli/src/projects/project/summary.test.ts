import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { Deployment, EndpointSlice, KubeObject } from "@trireme/api";
import { CONFIG_CHECKSUM, LAST_WAIT_SECONDS, NAME_LABEL, VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { type ObjectChange, resumePatch, startPatch, stopPatch, summarize } from "@trireme/release";
import { expect, it, onTestFinished } from "vitest";
import { convertProject, readProject } from "../../shared/compose/read.ts";
import { formatSummary } from "./plan-output.ts";

function objectsOf(compose: string, files: Record<string, string> = {}): readonly KubeObject[] {
  const dir = mkdtempSync(join(tmpdir(), "tri-summary-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  for (const [name, text] of Object.entries({ "compose.yaml": compose, ...files }))
    writeFileSync(join(dir, name), text);
  return convertProject(readProject([dir], { projectName: "shop" }), { target: "trireme" }).objects;
}

function linesOf(old: readonly KubeObject[], next: readonly KubeObject[], slices: EndpointSlice[] = []): string[] {
  const byName = Map.groupBy([...old, ...next], ({ kind, metadata }) => `${kind}/${metadata.name}`);
  const changes = [...byName.values()].map((versions): ObjectChange => {
    const [before, after] = [old, next].map((all) => versions.find((one) => all.includes(one)));
    const object = versions.at(-1)!;
    const update = isDeepStrictEqual(before, after) ? "unchanged" : "configured";
    return { object, before, after, result: !before ? "created" : after ? update : "deleted" };
  });
  return formatSummary(summarize(changes, [], slices), (_, text) => text);
}

it("describes changes in the terms of the compose file, without the values of variables", () => {
  const before = `services:
  web: { image: "shop:1", ports: ["80:80"], environment: { A: one, B: b, PASSWORD: old } }
  old: { image: old }`;
  const after = `services:
  web: { image: "shop:2", ports: ["81:80"], environment: { A: two, C: c, PASSWORD: new }, scale: 2, command: run }
  db: { image: db, volumes: [data:/data] }
volumes: { data: {} }`;
  expect(linesOf(objectsOf(before), objectsOf(after)).toSorted()).toEqual([
    "db: new, image db",
    "old: to be removed",
    "volume data: new",
    "web: command changed",
    "web: environment A changed",
    "web: environment B removed",
    "web: environment C added",
    "web: environment PASSWORD changed",
    "web: image 1 -> 2",
    "web: ports 80:80 -> 81:80",
    "web: replicas 1 -> 2",
    "web: restarts, without downtime",
  ]);
  expect(linesOf(objectsOf(after), objectsOf(after))).toEqual([]);
});

it("shows the changed lines of configuration files, but not of secrets", () => {
  const compose = `services: { web: { image: nginx, volumes: ["./nginx.conf:/etc/nginx.conf:ro"], secrets: [key] } }
secrets: { key: { file: key } }`;
  const version = (text: string) => objectsOf(compose, { "nginx.conf": `a\n${text}\n`, key: `hidden ${text}` });
  const lines = linesOf(version("b"), version("c")).join("\n");
  expect(lines).toContain("web: file /etc/nginx.conf changed\n     a\n    -b\n    +c\n");
  expect(lines).toContain("web: secret /run/secrets/key changed\n");
  expect(lines).not.toContain("hidden");
});

it("names the key that avoids downtime, except for a database", () => {
  const version = (image: string, keys = "") =>
    objectsOf(`services: {web: {image: "${image}", volumes: [data:/d], ${keys}}}\nvolumes: {data: {}}`);
  const restart = (old: string, next: string, keys = "") => linesOf(version(old), version(next, keys)).at(-1);
  expect(restart("shop:1", "shop:2")).toMatch(/with downtime; .*`deploy.update_config.order: start-first`/);
  expect(restart("shop:1", "shop:2", "deploy: {update_config: {order: start-first}}")).toBe(
    "web: restarts, without downtime",
  );
  expect(restart("redis:1", "redis:2")).toBe("web: restarts; visitors wait up to 30 s");
});

it.each([
  ["ports: ['80:80']", [], "restarts; visitors wait up to 30 s"],
  ["expose: [80]", ["4", "7"], "restarts; visitors wait up to 30 s, last time 7 s"],
  ["expose: [80]", ["31"], "restarts, with downtime: last time, it took longer than the 30 s that visitors wait"],
  ["expose: [80]", ["22"], "restarts; visitors wait up to 30 s, last time 22 s"],
  ["ports: ['80:80']", ["15"], "restarts; visitors wait up to 30 s, last time 15 s"],
  [
    "ports: ['80:80']",
    ["22"],
    "restarts, with downtime at its published ports: last time, it took 22 s; visitors wait 15 s there, and 30 s at a host name",
  ],
  ["expose: [53/udp]", [], "restarts, with downtime"],
  ["healthcheck: {test: 'true'}, network_mode: host", [], "restarts, with downtime"],
])("says of a service that stops first, with %s and the last waits %j: %s", (keys, waits, sentence) => {
  const version = (tag: number) =>
    objectsOf(`services: {web: {image: "shop:${tag}", ${keys}, deploy: {update_config: {order: stop-first}}}}`);
  const slices = waits.map((seconds) => ({
    metadata: { name: "web", labels: { [NAME_LABEL]: "web" }, annotations: { [LAST_WAIT_SECONDS]: seconds } },
    addressType: "IPv4",
  }));
  expect(linesOf(version(1), version(2), slices as EndpointSlice[]).at(-1)).toBe(`web: ${sentence}`);
});

it("names the cause of a restart that only a checksum shows", () => {
  const version = (value: string) => {
    const objects = structuredClone(objectsOf("services: { web: { image: nginx } }"));
    const { template } = (objects.find(({ kind }) => kind === "Deployment") as Deployment).spec;
    template.metadata!.annotations![CONFIG_CHECKSUM] = value;
    return objects;
  };
  expect(linesOf(version("1"), version("2"))).toEqual([
    "web: a mounted file changed",
    "web: restarts, without downtime",
  ]);
});

it("does not describe a folder of the machine as empty, changed or deleted", () => {
  const metadata = { name: "db-data", annotations: { [VOLUME_ANNOTATIONS.folder]: "/shop/data" } };
  const claim = { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata };
  expect([...linesOf([], [claim]), ...linesOf([claim], [])]).toEqual([
    "volume db-data: new, mounts /shop/data",
    "volume db-data: removed; /shop/data stays as it is",
  ]);
  const annotations = { ...metadata.annotations, [VOLUME_ANNOTATIONS.checksum]: "2" };
  expect(linesOf([claim], [{ ...claim, metadata: { ...metadata, annotations } }])).toEqual([]);
});

it("describes a change of max_loss or backup", () => {
  const [none, short, long, off] = ["", "max_loss: 2m", "max_loss: 1h", "backup: false"].map((key) =>
    objectsOf(`services: {web: {image: web, volumes: [data:/d]}}\nvolumes: {data: {x-trireme: {${key}}}}`),
  );
  expect([linesOf(none!, short!), linesOf(short!, long!), linesOf(long!, none!)].flat()).toEqual([
    "volume data: changed, max_loss none -> 2m",
    "volume data: changed, max_loss 2m -> 1h",
    "volume data: changed, max_loss 1h -> none",
  ]);
  expect(linesOf(none!, off!)).toEqual(["volume data: changed, backup on -> off"]);
});

const workload = (name: string, replicas: number, availableReplicas: number, annotations = {}) =>
  ({
    kind: "Deployment",
    metadata: { name, namespace: "shop", annotations },
    spec: { replicas },
    status: { availableReplicas },
  }) as KubeObject;
const stopped = workload("db", 0, 0, { "trireme.dev/stopped": "3" });

it("keeps the number of replicas of a stopped service, unless the file or a later scale sets it", () => {
  expect(stopPatch(workload("db", 3, 3))).toEqual({
    metadata: { annotations: stopped.metadata.annotations },
    spec: { replicas: 0 },
  });
  expect(stopPatch(stopped)).toBeUndefined();
  expect(startPatch(stopped)).toMatchObject({ spec: { replicas: 3 } });
  expect(startPatch(workload("db", 2, 2, stopped.metadata.annotations))).toHaveProperty("spec", {
    replicas: undefined,
  });
  expect(resumePatch(stopped, workload("db", 0, 0))).toHaveProperty("spec", { replicas: undefined });
});

it("announces the start of an autoscaled service that was scaled to zero", () => {
  const next = objectsOf("services: { web: { image: web, x-trireme: { autoscale: { max: 3 } } } }");
  const applied = next.find(({ kind }) => kind === "Deployment") as Deployment;
  const old = next.map((one) => (one === applied ? { ...applied, spec: { ...applied.spec, replicas: 0 } } : one));
  expect(linesOf(old, next)).toEqual([expect.stringMatching(/^web: .*start/)]);
});

it("says that an apply closes an existing project, without a restart", () => {
  const next = objectsOf("services: { web: { image: web } }");
  const old = next.filter(({ kind }) => kind !== "NetworkPolicy");
  expect(linesOf(old, next)).toEqual(["web: closes to other projects, except on shared networks and published ports"]);
});

it.each([
  ["postgres:15", "postgres:17-alpine", "a", true],
  ["pgvector/pgvector:pg15", "pgvector/pgvector:0.8.0-pg17", "a", true],
  ["postgres:15.1", "postgres:15.2", "a", false],
  ["postgres:15", "postgres:17", "b", false],
])("warns of data that PostgreSQL cannot read: %s to %s on volume %s", (from, to, volume, warns) => {
  const file = (image: string, name: string) =>
    objectsOf(`{services: {db: {image: "${image}", volumes: ["${name}:/data"]}}, volumes: {${name}: {}}}`);
  const text = linesOf(file(from, "a"), file(to, volume)).join("\n");
  expect(text.includes("db: PostgreSQL 17 cannot start on the data of 15; dump")).toBe(warns);
});

it.each([
  [0, 2, "standbys none -> 2", "restarts with its data; it is down meanwhile, and then 2 standbys copy"],
  [2, 3, "standbys 2 -> 3", "restarts with the data of its primary; it is down meanwhile, and then 3"],
  [2, 0, "standbys 2 -> none", "restarts as one database with the data of its primary; it is down"],
  [2, 2, "command changed", "restarts its standbys, and then switches over; writes pause"],
])("says what happens from %d to %d standbys", (from, to, change, effect) => {
  const file = (standbys: number, command = "postgres") => `services:
  db: { image: postgres, command: ${command}, restart: always, volumes: [data:/var/lib/postgresql], x-trireme: { standbys: ${standbys} } }
volumes: { data: {} }`;
  const lines = linesOf(objectsOf(file(from)), objectsOf(file(to, from === to ? "-N 9" : "postgres")));
  expect(lines).toEqual([`db: ${change}`, expect.stringContaining(effect)]);
});

const at = (port: number, keys = {}) => ({ image: "app", "x-trireme": { host: "a.test", port, ...keys } });
const exposing = (port: number) => ({ image: "app", expose: [port] });
const PUBLISHING = { image: "app", ports: ["8080:80"] };

it.each([
  ["web: restarts, without downtime", at(8080), { web: at(3000) }],
  ["web: restarts, without downtime", at(8080), { web: exposing(8080), front: at(80) }],
  [
    "front: a.test/ moves with downtime, because web no longer has port 8080",
    at(8080),
    { web: exposing(3000), front: { ...at(80), depends_on: ["web"] } },
  ],
  [
    "web: a.test/ moves with downtime, because routes change at once if a release changes who may reach them",
    at(8080),
    { web: at(3000, { password: "LOGIN" }) },
  ],
  [
    "front: port 8080 moves with downtime, because web must release it first",
    PUBLISHING,
    { web: exposing(80), front: PUBLISHING },
  ],
])("says of a changed route: %s", (sentence, web, next) => {
  const [old, changed] = [{ web }, next].map((services) => objectsOf(JSON.stringify({ services })));
  expect(linesOf(old!, changed!).filter((line) => line.includes("downtime"))).toEqual([sentence]);
});

it.each([
  [[], []],
  [["data:/data"], ["old: stops before next starts, with downtime"]],
])("says of a renamed service with the volumes %j: %j", (volumes, sentences) => {
  const [before, after] = ["old", "next"].map((name) =>
    objectsOf(JSON.stringify({ services: { [name]: { ...at(80), volumes } }, volumes: { data: {} } })),
  );
  expect(linesOf(before!, after!).filter((line) => line.includes("downtime"))).toEqual(sentences);
});
