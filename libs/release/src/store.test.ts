import { hash, randomBytes } from "node:crypto";
import { gunzipSync, gzipSync } from "node:zlib";
import type { Secret } from "@trireme/api";
import { ADOPTED_REVISIONS } from "@trireme/contracts";
import { expect, test } from "vitest";
import { type ProjectStore, checkedVersion, decodeVersion, encodeVersion, historyEntries } from "./store.ts";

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
