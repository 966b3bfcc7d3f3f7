import { gzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { checkHostAccess, parseRevision } from "./revision.ts";

const metadata = { name: "x", namespace: "app" };
const secretOf = (content: Buffer) => ({ metadata, data: { revision: content.toString("base64") } });

function parse(application: object, revision: object = {}): object | string {
  const whole = { name: "app", objects: [], inactive: [], images: {}, ...application };
  const stored = { revision: 3, time: "", cause: "apply", application: whole, ...revision };
  return parseRevision("app", 3, secretOf(gzipSync(JSON.stringify(stored))));
}

test("accepts what a conversion produces", () => {
  expect(parse({ objects: [{ apiVersion: "v1", kind: "Secret", metadata }] })).toMatchObject({ revision: 3 });
});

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

test("rejects malformed content", () => {
  const results = [
    parseRevision("app", 3, secretOf(Buffer.from("text"))),
    parseRevision("app", 3, secretOf(gzipSync("null"))),
    parse({}, { revision: "3" }),
    parse({}, { cause: {} }),
    parse({ name: "other" }),
    parse({ objects: {} }),
    parse({ inactive: "web" }),
    parse({ images: { web: 1 } }),
  ];
  expect(results.filter((one) => typeof one !== "string")).toEqual([]);
});

test("a revision may keep a service's access to its node, but not add any", () => {
  const deployment = (hostNetwork: boolean) => ({
    metadata,
    spec: { template: { spec: { hostNetwork, containers: [] } } },
  });
  const revision = { revision: 3, application: { name: "app", objects: [deployment(true)] } };
  expect(() => checkHostAccess([deployment(true)], revision)).not.toThrow();
  expect(() => checkHostAccess([deployment(false)], revision)).toThrow("x: host namespaces");
});

test("a revision may keep an external address, but not claim another", () => {
  const service = (address: string) => ({ metadata, spec: { externalIPs: [address] } });
  const revision = { revision: 3, application: { name: "app", objects: [service("192.0.2.1")] } };
  expect(() => checkHostAccess([service("192.0.2.1")], revision)).not.toThrow();
  expect(() => checkHostAccess([service("192.0.2.2")], revision)).toThrow("x: address 192.0.2.1");
});
