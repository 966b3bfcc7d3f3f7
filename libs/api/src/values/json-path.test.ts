import { expect, it } from "vitest";
import { fieldsOfPath, firstAt, parseJsonPath } from "./json-path.ts";

const OBJECT = {
  metadata: { labels: { "app.kubernetes.io/name": "web" } },
  spec: { ports: [{ port: 80 }, { port: 443 }], limits: { cpu: "1" }, scopes: ["read", "write"] },
  status: {
    conditions: [
      { type: "Synced", status: "False" },
      { type: "Ready", status: "True" },
    ],
  },
};

it.each([
  [".spec.limits.cpu", "1"],
  [String.raw`.metadata.labels.app\.kubernetes\.io/name`, "web"],
  [".metadata.labels['app.kubernetes.io/name']", "web"],
  [".spec.ports[0].port", 80],
  [".spec.ports[-1].port", 443],
  [".spec.ports[-1:].port", 443],
  [".spec.ports[:1].port", 80],
  [".spec.ports.[1].port", 443],
  [String.raw`.metadata.labels['app\.kubernetes\.io/name']`, "web"],
  [".spec.ports[*].port", 80],
  [".spec.ports[].port", 80],
  ['.spec.scopes[?(@ == "write")]', "write"],
  ['.spec.scopes[?(@ == "delete")]', undefined],
  ['.status.conditions[?(@.type=="Ready")].status', "True"],
  [".status.conditions[?(@.type != 'Synced')].status", "True"],
  [".status.conditions[?(@.type=='Lost')].status", undefined],
  [".spec.constructor", undefined],
  [".spec.ports.port", undefined],
])("%s", (path, value) => {
  expect(firstAt(parseJsonPath(path)!, OBJECT)).toBe(value);
});

it.each(["", "spec", ".spec.", ".spec[", ".spec..x", "{.spec}", ".spec[?(@.a>1)]"])("rejects %j", (path) => {
  expect(parseJsonPath(path)).toBeUndefined();
});

it("returns the names of a path without other steps", () => {
  expect(fieldsOfPath(parseJsonPath(".spec.replicas"))).toEqual(["spec", "replicas"]);
  expect(fieldsOfPath(parseJsonPath(".spec.ports[0]"))).toBeUndefined();
});
