// Goal: no form of a request makes the server copy more than 1,000 maps with numeric keys, each of which takes 12 KiB.
import { CONFIGMAPS, NETWORKPOLICIES, decodeStrict } from "@trireme/api";
import { expect, it } from "vitest";
import { decodeProtobuf, encodeProtobuf, jsonPatch, jsonMergePatch } from "./index.ts";

const maps = (count: number): unknown[] => JSON.parse(`[${Array(count).fill('{"1023":""}').join()}]`) as unknown[];
const policy = (count: number) => ({
  apiVersion: "networking.k8s.io/v1",
  kind: "NetworkPolicy",
  metadata: { name: "a" },
  spec: { ingress: [{ from: maps(count).map((matchLabels) => ({ podSelector: { matchLabels } })) }] },
});
const copies = (count: number) => Array.from({ length: count }, () => ({ op: "copy", from: "/a/0", path: "/a/-" }));

it.each<[string, (count: number) => unknown]>([
  ["an object", (count) => decodeStrict(NETWORKPOLICIES, policy(count))],
  ["protobuf", (count) => decodeProtobuf(encodeProtobuf(policy(count)))],
  ["a merge patch", (count) => jsonMergePatch({}, { a: maps(count) })],
  ["a JSON patch", (count) => jsonPatch({}, [{ op: "add", path: "/a", value: maps(count) }])],
  ["the copies of a JSON patch", (count) => jsonPatch({ a: maps(1) }, copies(count))],
])("bounds them in %s", (_, read) => {
  read(1000);
  expect(() => read(1001)).toThrow("more than 1000 maps");
});

it("accepts any number of such keys in one map", () => {
  const data = Object.fromEntries(Array.from({ length: 5000 }, (_, port) => [port, "web"]));
  expect(decodeStrict(CONFIGMAPS, { metadata: { name: "a" }, data }).object).toMatchObject({ data });
});
