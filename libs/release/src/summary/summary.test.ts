/** Goal: each change of a file has its sentence. Method: convert two versions of one service, and compare them. */
import { type KubeObject, MAX_CHANGES, MAX_CHANGE_LENGTH, jsonEqual } from "@trireme/api";
import { BACKUP_EXCLUDED, NAME_LABEL, STOPPED } from "@trireme/contracts";
import { expect, it } from "vitest";
import { converted, fileOf, objectOf } from "../../testing/projects.ts";
import { WATCH_MANAGER } from "../overrides.ts";
import { idOf } from "../selection.ts";
import { type Difference, type ObjectChange, recordedChanges, summarize } from "./summary.ts";

const objectsOf = (keys: string): readonly KubeObject[] =>
  converted(fileOf(`web: {${keys.includes("image:") ? "" : "image: app, "}${keys}}`)).objects;

function changesOf(old: readonly KubeObject[], next: readonly KubeObject[]): ObjectChange[] {
  return [...Map.groupBy([...old, ...next], idOf).values()].map((versions) => {
    const [before, after] = [old, next].map((all) => versions.find((one) => all.includes(one)));
    const update = jsonEqual(before, after) ? "unchanged" : "configured";
    return { object: versions.at(-1)!, before, after, result: !before ? "created" : after ? update : "deleted" };
  });
}

const textOf = (changes: readonly ObjectChange[]): string =>
  summarize(changes)
    .map(({ subject, text }) => (subject === "web" ? text : `${subject}: ${text}`))
    .join(" | ");

const digest = (letter: string): string => `sha256:${letter.repeat(64)}`;

it.each([
  ["app:1", "app:2", "1 -> 2"],
  ["app", "app:v2.1-a", "latest -> v2.1-a"],
  ["app:1", `registry.test:5000/app:1@${digest("a")}`, "app:1 -> registry.test:5000/app:1"],
  [`app:1@${digest("a")}`, `app:1@${digest("b")}`, "app:1: digest aaaaaaaaaaaa -> bbbbbbbbbbbb"],
  ["app:1", `app:1@${digest("b")}`, "app:1: digest unknown -> bbbbbbbbbbbb"],
  [`app:1@${digest("a")}`, "app:1", "app:1: digest aaaaaaaaaaaa -> unknown"],
])("shows only the part of an image that differs: %s to %s", (from, to, shown) => {
  const [old, next] = [from, to].map((image) => objectsOf(`image: '${image}', expose: [80]`));
  expect(textOf(changesOf(old!, next!))).toBe(`image ${shown} | restarts, without downtime`);
});

const SERVER = "restart: always, expose: [80]";
const TASK = "x-trireme: {kind: Job}";
const GLOBAL = "restart: always, deploy: {mode: global}";
const DAILY = "x-trireme: {schedule: '@daily'}";
const AUTOSCALED = "deploy: {resources: {reservations: {cpus: '0.1'}}}, x-trireme: {autoscale: {min: 2, max: 5}}";

const SMOOTH = "restarts, without downtime";

it.each([
  [
    `${SERVER}, ports: ['8080:80']`,
    `${SERVER}, ports: ['8080:80', '53:53/udp', '31000:81']`,
    `ports 8080:80 -> 31000:81, 53:53/udp, 8080:80 | container ports changed | ${SMOOTH}`,
  ],
  [
    SERVER,
    `${SERVER}, x-trireme: {host: [b.test, a.test]}`,
    `environment TRI_HOST added | hosts none -> a.test, b.test | healthcheck changed | ${SMOOTH}`,
  ],
  [SERVER, `${SERVER}, volumes: [data:/data:ro]`, `volumes none -> data:/data:ro | ${SMOOTH} | volume data: new`],
  [`${SERVER}, ${AUTOSCALED}`, `${SERVER}, ${AUTOSCALED.replace("5", "6")}`, "replicas 2 to 5 -> 2 to 6"],
  [SERVER, `${SERVER}, scale: 0, command: a`, "replicas 1 -> 0 | command changed | has no pods"],
  [SERVER, `${SERVER}, deploy: {update_config: {order: stop-first}}`, "order start-first -> stop-first"],
  [
    `${SERVER}, scale: 3`,
    `${SERVER}, scale: 3, deploy: {update_config: {parallelism: 1}}`,
    "settings changed (deploy.update_config)",
  ],
  [
    SERVER,
    `${SERVER}, working_dir: /a, stop_grace_period: 1m, hostname: b`,
    `working_dir changed | stop_grace_period changed | hostname changed | ${SMOOTH}`,
  ],
  ...[0, 1, 2].map((parallelism) => {
    const old = `${SERVER}, scale: 2, deploy: {update_config: {order: stop-first, parallelism: ${parallelism}}}`;
    return [
      old,
      `${old}, command: a`,
      `command changed | ${parallelism === 1 ? SMOOTH : "restarts; visitors wait up to 30 s"}`,
    ];
  }),
  [SERVER, "expose: [80]", `stays ended after an error, since it has no \`restart\` | ${SMOOTH}`],
  [SERVER, `${GLOBAL}, expose: [80]`, "mode replicated -> global | restarts, with downtime"],
  [GLOBAL, `${GLOBAL}, command: a`, "command changed | restarts, one node after the other"],
  [TASK, `${TASK}, command: a`, "command changed | runs again"],
  [DAILY, `${DAILY}, command: a`, "command changed | changes from its next run on"],
  [DAILY, DAILY.replace("daily", "hourly"), "schedule @daily -> @hourly"],
  [DAILY, `${DAILY}, scale: 2`, "replicas 1 -> 2"],
  [DAILY, TASK, "schedule @daily -> none | mode scheduled -> task | runs again"],
])("describes the change from %s to %s", (from, to, expected) => {
  expect(textOf(changesOf(objectsOf(from), objectsOf(to)))).toBe(expected);
});

it("finds the files of a container by their paths, and shows the content only of text that is no secret", () => {
  const version = (text: string): KubeObject[] => {
    const volumes = [
      { name: "conf", configMap: { name: "a" } },
      { name: "both", projected: { sources: [{ secret: { name: "a", items: [{ key: "text", path: "d/key" }] } }] } },
      { name: "copied", secret: { secretName: "a" } },
    ];
    const volumeMounts = [
      { name: "conf", mountPath: "/etc" },
      { name: "conf", mountPath: "/unused", subPath: "te" },
      { name: "both", mountPath: "/run", subPath: "d" },
    ];
    const template = { spec: { containers: [{ volumeMounts }], volumes } };
    return [
      objectOf("Deployment", "web", { template }, { labels: { [NAME_LABEL]: "web" } }),
      { ...objectOf("ConfigMap", "a"), data: { text }, binaryData: { bytes: text } } as KubeObject,
      { ...objectOf("Secret", "a"), data: { text } } as KubeObject,
    ];
  };
  expect(summarize(changesOf(version("1"), version("2"))).map(({ contents, text }) => [text, contents])).toEqual([
    ["file /etc/bytes changed", undefined],
    ["file /etc/text changed", ["1", "2"]],
    ["secret /run/key changed", undefined],
    ["secret text changed", undefined],
  ]);
});

it("says that a volume is no longer backed up", () => {
  const claim = (annotations: object) => objectOf("PersistentVolumeClaim", "data", {}, { annotations });
  const changes = changesOf([claim({})], [claim({ [BACKUP_EXCLUDED]: "true" })]);
  expect(textOf(changes)).toBe("volume data: changed, backup on -> off");
});

it("names the image and the ports of a new service", () => {
  const next = objectsOf(`image: 'app:1@${digest("a")}', ports: ['8080:80', '9090:90']`);
  expect(textOf(changesOf([], next))).toMatch(/^new, image app:1, ports 8080:80, 9090:90( \||$)/);
});

it.each<[string, object, object, ObjectChange["result"], string]>([
  ["replaced", {}, {}, "replaced", "restarts, with downtime"],
  ["stopped", { annotations: { [STOPPED]: "1" } }, { replicas: 0 }, "configured", "is stopped, and starts"],
  [
    "watched",
    { managedFields: [{ manager: `${WATCH_MANAGER}web` }] },
    {},
    "unchanged",
    "returns from the files of `tri watch` to those of its image | restarts, without downtime",
  ],
  ["annotated", { annotations: { a: "b" } }, {}, "configured", "settings changed (labels)"],
  ["paused", {}, { paused: true }, "configured", "settings changed (paused)"],
])("describes the apply of a service that is %s", (_, metadata, spec, result, expected) => {
  const object = objectsOf(SERVER).find(({ kind }) => kind === "Deployment")!;
  const before = objectOf("Deployment", "web", { ...Reflect.get(object, "spec"), ...spec }, object.metadata);
  Object.assign(before.metadata, metadata);
  expect(textOf([{ object, before, after: object, result }])).toBe(expected);
});

it("records a restart only as the first line of its service, and within the bounds of a spec", () => {
  const restart = (subject: string): Difference => ({ subject, text: "restarts", topic: "restart" });
  const lines = [{ subject: "a", text: "x" }, { subject: "a", text: "y" }, restart("a"), restart("b")];
  expect(recordedChanges(lines)).toEqual(["a: x", "a: y", "b: restarts"]);
  const many = (length: number) => recordedChanges(Array.from({ length }, (_, i) => restart("a".repeat(300 + i))));
  expect(many(MAX_CHANGES).map(({ length }) => length)).toEqual(Array(MAX_CHANGES).fill(MAX_CHANGE_LENGTH));
  expect(many(MAX_CHANGES + 1).slice(MAX_CHANGES - 1)).toEqual(["and 2 more"]);
});
