import { hash, randomBytes } from "node:crypto";
import { gunzipSync, gzipSync } from "node:zlib";
import type { Secret } from "@trireme/api";
import { ADOPTED_REVISIONS } from "@trireme/contracts";
import { expect, test } from "vitest";
import { type ProjectStore, checkedVersion, decodeVersion, encodeVersion, historyEntries } from "./store.ts";
import { WEB_CODEC } from "./web-codec.ts";

const store = {
  name: "app",
  gzip: async (text): Promise<Uint8Array> => gzipSync(text),
  gunzip: async (parts, maxOutputLength) => gunzipSync(Buffer.concat(parts), { maxOutputLength }).toString(),
  sha256: async (text) => hash("sha256", text),
} as ProjectStore;
const metadata = { name: "x", namespace: "app" };
const SECRET = { apiVersion: "v1", kind: "Secret", metadata };
const VERSION = { name: "app", objects: [SECRET], inactive: [] };
const ENTRY = { time: "2026-01-01T00:00:00Z", cause: "apply" };

const parse = (change: object) => checkedVersion("app", { ...VERSION, ...change });

test.each([
  ["is not part of app", { kind: "Secret", metadata: { name: "x", namespace: "kube-system" } }],
  ["is not part of app", { kind: "Secret", metadata: { name: "../../other/secrets/x", namespace: "app" } }],
  ["is not part of app", { kind: "Pod" }],
  ["has a special type", { kind: "Secret", type: "kubernetes.io/service-account-token" }],
  ["is malformed", { kind: "Service", spec: { ports: 7 } }],
  ["is malformed", { kind: "Service", metadata: null }],
])("rejects an object that %s: %j", (problem, object) => {
  expect(parse({ objects: [{ apiVersion: "v1", metadata, ...object }] })).toContain(problem);
});

test.each([{ name: "other" }, { objects: {} }, { objects: [SECRET, SECRET] }, { inactive: "web" }])(
  "rejects a version with %j",
  (change) => expect(parse(change)).toBeTypeOf("string"),
);

test("reads a version of several Secrets only if it is whole", async () => {
  const version = { ...VERSION, report: randomBytes(1_100_000).toString("base64") };
  const { secrets, source } = await encodeVersion(store, version);
  expect(await decodeVersion(store, secrets.toReversed(), source)).toEqual(version);
  expect(await decodeVersion(store, secrets.slice(0, 1), source)).toBe(`the Secret ${source.secretName}.1 is missing`);
});

test("rejects a Secret with other content, and a forged version with the right digest", async () => {
  const { secrets, source } = await encodeVersion(store, VERSION);
  const forged = await encodeVersion(store, { ...VERSION, name: "other" });
  const read = ({ data = {} }: Partial<Secret>) => decodeVersion(store, [{ ...secrets[0]!, data }], source);
  expect(await read(forged.secrets[0]!)).toContain("does not match its digest");
  expect(await read({ data: { revision: btoa("text") } })).toBe("incorrect header check");
  expect(await decodeVersion(store, forged.secrets, forged.source)).toBe("it belongs to another project");
});

test("bounds the values and services of a version, but not the JSON in its files", async () => {
  const read = async (extra: object) => {
    const { secrets, source } = await encodeVersion(store, { ...VERSION, ...extra });
    return decodeVersion(store, secrets, source);
  };
  const many = ['"', ...Array.from({ length: 100_000 }, () => ({}))];
  expect(await read({ many })).toBe("it has more than 200000 values");
  expect(await read({ many: JSON.stringify(many) })).toBeTypeOf("object");
  const numeric = Array.from({ length: 1001 }, () => ({ 10: "" }));
  expect(await read({ numeric })).toContain("more than 1000 maps");
  expect(await read({ inactive: Array.from({ length: 2001 }, String) })).toBe("it names too many services");
});

test("adopts the annotated revisions that are stored, without their author", () => {
  const entry = { ...ENTRY, revision: 9, secretName: "a", digest: "", outcome: "good" };
  const skipped: string[] = [];
  const adopt = (...entries: unknown[]) => {
    const project = {
      metadata: { name: "app", annotations: { [ADOPTED_REVISIONS]: JSON.stringify(entries) } },
      spec: {},
    };
    return historyEntries(project, [{ metadata: { name: "a" } }], (name) => skipped.push(name));
  };
  expect(adopt({ ...entry, author: "forged" }, { ...entry, secretName: "gone" })).toEqual([entry]);
  for (const malformed of [null, { ...entry, cause: {} }, { ...entry, time: "" }]) expect(adopt(malformed)).toEqual([]);
  expect(skipped).toHaveLength(3);
});

test("adopts only the well-formed fields of an annotated revision", () => {
  const entry = { ...ENTRY, revision: 9, secretName: "a", digest: "" };
  const adopt = (change: object) => {
    const annotations = { [ADOPTED_REVISIONS]: JSON.stringify([{ ...entry, ...change }]) };
    return historyEntries(
      { metadata: { name: "app", annotations }, spec: {} },
      [{ metadata: { name: "a" } }],
      () => {},
    );
  };
  const marks = { rollback: true, restored: true, failedRequests: true, completedTasks: ["seed"] };
  const commit = { commit: "abc", commitSubject: "x".repeat(253), branch: "main" };
  for (const kept of [marks, commit, { backup: "before-release-1" }, { outcome: "failed" }, { outcome: "rejected" }])
    expect(adopt(kept)).toEqual([{ ...entry, ...kept }]);
  expect(adopt({ rollback: 1, restored: 1, failedRequests: 1, outcome: "best", completedTasks: [] })).toEqual([entry]);
  expect(adopt({ completedTasks: Array.from({ length: 101 }, () => "a") })[0]!.completedTasks).toHaveLength(100);
  const malformed = [{ revision: 0 }, { revision: -1 }, { revision: 1.5 }, { revision: "9" }, { completedTasks: [1] }];
  for (const change of [...malformed, { cause: "x".repeat(254) }]) expect(adopt(change)).toEqual([]);
});

test("bounds the objects and the bytes of a version", async () => {
  const secrets = (length: number) =>
    Array.from({ length }, (_, i) => ({ ...SECRET, metadata: { ...metadata, name: `s${i}` } }));
  expect(parse({ objects: secrets(1000) })).toBeTypeOf("object");
  expect(parse({ objects: secrets(1001) })).toBe("it has more than 1000 objects");
  expect(parse({ declared: ["web", 1] })).toBe("it is malformed");
  const large = { ...VERSION, report: "x".repeat(16 * 1024 * 1024) };
  await expect(encodeVersion(store, large)).rejects.toMatchObject({ code: "RequestEntityTooLarge" });
});

test("the codec of browsers reads the parts of a version up to a bound", async () => {
  const gzipped = await WEB_CODEC.gzip("text");
  const parts = [gzipped.subarray(0, 5), gzipped.subarray(5)];
  expect(await WEB_CODEC.gunzip(parts, 4)).toBe("text");
  await expect(WEB_CODEC.gunzip(parts, 3)).rejects.toThrow("too large");
  expect(await WEB_CODEC.sha256("b")).toBe(hash("sha256", "b"));
});
