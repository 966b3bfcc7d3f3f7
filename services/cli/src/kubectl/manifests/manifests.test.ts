import { readFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { KubeObject } from "@trireme/api";
import { urlsOf } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { formatYaml } from "../objects/output.ts";
import { nameOf } from "../objects/resolve.ts";
import { type ManifestObject, parseManifests } from "./parse.ts";
import { manifestFiles, readManifests } from "./read.ts";
import { type ResolvedManifest, pathOf } from "./resolve.ts";

/** Casts manifests that contain only built-in kinds, which need no resolution. */
const builtIn = (found: readonly ManifestObject[]): ResolvedManifest[] => found as ResolvedManifest[];

function problemsOf(text: string): string[] {
  try {
    parseManifests("file.yaml", text);
  } catch (thrown) {
    return (thrown as Error).message.split("\n");
  }
  return [];
}

describe("parseManifests", () => {
  it("keeps integers of 64 bits, and so does the output", () => {
    const text = "apiVersion: example.com/v1\nkind: Topic\nmetadata:\n  name: a\nid: 9223372036854775807\n";
    expect(formatYaml(parseManifests("file.yaml", text)[0]!.object)).toContain("id: 9223372036854775807\n");
  });

  it("reads the example", () => {
    const file = join(import.meta.dirname, "../../../../../deploy/examples/hello.yaml");
    const found = builtIn(parseManifests("hello.yaml", readFileSync(file, "utf8")));
    expect(found.map((it) => `${it.place} ${nameOf(it)} ${pathOf(it)}`)).toEqual([
      "hello.yaml:2 deployment.apps/hello /apis/apps/v1/namespaces/default/deployments/hello",
      expect.stringMatching(/^hello\.yaml:\d+ service\/hello \/api\/v1\/namespaces\/default\/services\/hello$/),
    ]);
  });

  it("expands Lists, skips empty documents, and parses scalars like kubectl", () => {
    const text = `---\n# nothing\n---\n${JSON.stringify({
      apiVersion: "v1",
      kind: "List",
      items: [1, 2].map((i) => ({ apiVersion: "v1", kind: "ConfigMap", metadata: { name: `c${i}` }, data: {} })),
    })}`;
    expect(builtIn(parseManifests("f", text)).map(nameOf)).toEqual(["configmap/c1", "configmap/c2"]);
  });

  it("reports file and line of every problem", () => {
    const text = [
      "apiVersion: v1",
      "kind: ConfigMap",
      "metadata: { name: a }",
      "dta: {}",
      "---",
      "apiVersion: v1",
      "kind: Deployment",
      "metadata: { name: a }",
      "---",
      "apiVersion: v1",
      "kind: Service",
      "---",
      "just text",
      "---",
      "a: [1",
      "b: 2",
    ].join("\n");
    const problems = problemsOf(text);
    expect(problems[0]).toMatch(/^file\.yaml:4:1: ConfigMap "a": .*dta/);
    expect(problems[1]).toBe('file.yaml:6:13: no kind "Deployment" in version "v1"');
    expect(problems[2]).toBe("file.yaml:10:1: Service: metadata.name: required");
    expect(problems[3]).toMatch(/^file\.yaml:13:1: apiVersion and kind are required/);
    expect(problems[4]).toMatch(/^file\.yaml:1[56]:\d+: /);
  });

  it("rejects duplicate keys", () => {
    expect(problemsOf("kind: A\ndata:\n  a: 1\n  a: 2\n")).toEqual(['file.yaml:4:3: duplicate key "a"']);
  });

  it("rejects an empty file", () => {
    expect(problemsOf("# only a comment\n")).toEqual(["file.yaml: no objects found in this file"]);
  });
});

describe("readManifests", () => {
  const shop = join(import.meta.dirname, "../../../../../deploy/examples/shop");

  it("reads the manifests of a folder by name", () => {
    const names = manifestFiles(shop).map((file) => basename(file));
    expect(names).toEqual(names.toSorted());
    expect(names[0]).toBe("00-namespace.yaml");
    expect(names.filter((name) => !name.endsWith(".yaml"))).toEqual([]);
    const found = builtIn(readManifests([shop])).map(nameOf);
    expect(found[0]).toBe("namespace/shop");
    expect(found).toContain("deployment.apps/store");
  });

  it("reports missing files and empty folders", () => {
    expect(() => readManifests([join(shop, "sites")])).toThrow("no *.yaml, *.yml or *.json files in this folder");
    expect(() => readManifests(["nowhere.yaml"])).toThrow("nowhere.yaml: no such file");
  });
});

it("urlsOf returns what clients outside of the cluster can open", () => {
  const objects = [
    { kind: "Service", spec: { type: "NodePort", ports: [{ port: 80, nodePort: 30080 }] } },
    { kind: "Service", spec: { type: "LoadBalancer", ports: [{ port: 8070, nodePort: 31000 }] } },
    {
      kind: "Service",
      spec: {
        type: "LoadBalancer",
        ports: [
          { port: 54, targetPort: 5432 },
          { port: 9, protocol: "UDP" },
        ],
      },
    },
    { kind: "Service", spec: { ports: [{ port: 80 }] } },
    {
      kind: "Ingress",
      spec: { tls: [{ hosts: ["a.localhost"] }], rules: [{ host: "a.localhost" }, { host: "b" }, {}] },
    },
  ];
  const urls = objects.map((object) =>
    urlsOf({ ...object, metadata: { name: "a" } } as KubeObject).map(
      (url) => `${url.scheme}://${url.host ?? "127.0.0.1"}:${url.port}`,
    ),
  );
  expect(urls).toEqual([
    ["http://127.0.0.1:30080"],
    ["http://127.0.0.1:8070"],
    ["tcp://127.0.0.1:54", "udp://127.0.0.1:9"],
    [],
    ["https://a.localhost:443", "http://b:80"],
  ]);
});
