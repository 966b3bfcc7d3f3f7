import { readFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { Deployment, KubeObject, Pod, StatefulSet } from "@trireme/api";
import { describe, expect, it } from "vitest";
import {
  type ManifestObject,
  type ResolvedManifest,
  displayNameOf,
  manifestFiles,
  pathOf,
  readManifests,
} from "./apply.ts";
import { missingOf, missingOfSet, problemsOfPod } from "./availability.ts";
import { parseManifests } from "./parse.ts";
import { urlsOf } from "./urls.ts";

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
  it("reads the example", () => {
    const file = join(import.meta.dirname, "../../../../deploy/examples/hello.yaml");
    const found = builtIn(parseManifests("hello.yaml", readFileSync(file, "utf8")));
    expect(found.map((it) => `${it.place} ${displayNameOf(it)} ${pathOf(it)}`)).toEqual([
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
    expect(builtIn(parseManifests("f", text)).map(displayNameOf)).toEqual(["configmap/c1", "configmap/c2"]);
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

describe("missingOf", () => {
  const deployment = (status: object): Deployment =>
    ({ metadata: { name: "d", generation: 2 }, spec: { replicas: 3 }, status }) as unknown as Deployment;

  it("reports the state of a rollout", () => {
    const seen = { observedGeneration: 2 };
    expect([
      missingOf(deployment({ observedGeneration: 1, updatedReplicas: 3, availableReplicas: 3, replicas: 3 })),
      missingOf(deployment({ ...seen, updatedReplicas: 1 })),
      missingOf(deployment({ ...seen, updatedReplicas: 3, replicas: 4, availableReplicas: 3 })),
      missingOf(deployment({ ...seen, updatedReplicas: 3, replicas: 3, availableReplicas: 2 })),
      missingOf(deployment({ ...seen, updatedReplicas: 3, replicas: 3, availableReplicas: 3 })),
    ]).toEqual([
      "not observed by its controller yet",
      "1 of 3 updated",
      "1 old replicas pending termination",
      "2 of 3 available",
      undefined,
    ]);
  });
});

describe("readManifests", () => {
  const blog = join(import.meta.dirname, "../../../../deploy/examples/blog");

  it("reads the manifests of a folder by name", () => {
    const names = manifestFiles(blog).map((file) => basename(file));
    expect(names).toEqual(names.toSorted());
    expect(names[0]).toBe("00-namespace.yaml");
    expect(names.filter((name) => !name.endsWith(".yaml"))).toEqual([]);
    const found = builtIn(readManifests([blog])).map(displayNameOf);
    expect(found[0]).toBe("namespace/blog");
    expect(found).toContain("deployment.apps/backend");
  });

  it("reports missing files and empty folders", () => {
    expect(() => readManifests([join(blog, "app/worker")])).toThrow("no *.yaml, *.yml or *.json files in this folder");
    expect(() => readManifests(["nowhere.yaml"])).toThrow("nowhere.yaml: no such file");
  });
});

it("urlsOf returns what clients outside of the cluster can open", () => {
  const objects = [
    { kind: "Service", spec: { type: "NodePort", ports: [{ port: 80, nodePort: 30080 }] } },
    { kind: "Service", spec: { type: "LoadBalancer", ports: [{ port: 8070, nodePort: 31000 }] } },
    { kind: "Service", spec: { ports: [{ port: 80 }] } },
    {
      kind: "Ingress",
      spec: { tls: [{ hosts: ["a.localhost"] }], rules: [{ host: "a.localhost" }, { host: "b" }, {}] },
    },
  ];
  const urls = objects.map((object) =>
    urlsOf({ ...object, metadata: { name: "a" } } as KubeObject).map(
      (url) => `${url.scheme}://${url.host}:${url.port}`,
    ),
  );
  expect(urls).toEqual([
    ["http://127.0.0.1:30080"],
    ["http://127.0.0.1:8070"],
    [],
    ["https://a.localhost:443", "http://b:80"],
  ]);
});

describe("missingOfSet", () => {
  it("reports the state of a rollout", () => {
    const set = (status: object, updateStrategy = {}): StatefulSet =>
      ({ metadata: { generation: 2 }, spec: { replicas: 2, updateStrategy }, status }) as unknown as StatefulSet;
    const reasons = [
      set({ observedGeneration: 1, updatedReplicas: 2, availableReplicas: 2 }),
      set({ observedGeneration: 2, updatedReplicas: 1, availableReplicas: 2 }),
      set({ observedGeneration: 2, updatedReplicas: 2, availableReplicas: 1 }),
      set({ observedGeneration: 2, updatedReplicas: 2, availableReplicas: 2 }),
      set({ observedGeneration: 2, updatedReplicas: 0, availableReplicas: 2 }, { type: "OnDelete" }),
    ].map(missingOfSet);
    expect(reasons).toEqual([
      "not observed by its controller yet",
      "1 of 2 updated",
      "1 of 2 available",
      undefined,
      undefined,
    ]);
  });
});

describe("problemsOfPod", () => {
  it("prefers container states to conditions", () => {
    const pod = {
      metadata: { name: "p" },
      status: {
        containerStatuses: [{ name: "c", state: { waiting: { reason: "ErrImagePull", message: "not there" } } }],
        conditions: [{ type: "Ready", status: "False", message: "not ready" }],
      },
    } as unknown as Pod;
    expect(problemsOfPod(pod)).toEqual(["  pod p: c: ErrImagePull: not there"]);
    const pending = { ...pod, status: { ...pod.status, containerStatuses: [] } } as unknown as Pod;
    expect(problemsOfPod(pending)).toEqual(["  pod p: Ready: not ready"]);
  });
});
