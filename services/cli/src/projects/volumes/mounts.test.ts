import type { KubeObject } from "@trireme/api";
import { expect, it } from "vitest";
import { placementOf } from "./mounts.ts";
import { claimNamed } from "./resolve.ts";

function workload(name: string, claims: string[], rest: object = {}): KubeObject {
  const volumes = claims.map((claimName) => ({ name: claimName, persistentVolumeClaim: { claimName } }));
  const containers = [{ volumeMounts: claims.map((claim) => ({ name: claim, mountPath: `/${claim}` })) }];
  return { metadata: { name }, spec: { template: { spec: { volumes, containers, ...rest } } } } as KubeObject;
}

function requiring(...keys: string[]): object {
  const nodeSelectorTerms = [{ matchExpressions: keys.map((key) => ({ key, operator: "Exists" })) }];
  return { affinity: { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } } } };
}

it("places a claim where all services that are tied to it can run", () => {
  const workloads = [
    workload("a", ["x", "y"], requiring("ssd")),
    workload("b", ["y", "z"], { ...requiring("gpu"), nodeSelector: { zone: "1" } }),
    workload("c", ["other"], requiring("arm")),
  ];
  expect(placementOf("x", workloads)).toMatchObject({
    claims: ["x", "y", "z"],
    spec: { ...requiring("ssd", "gpu"), nodeSelector: { zone: "1" } },
  });
});

it("resolves claims, compose names, services and mounts", () => {
  const workloads = [workload("my-db", ["pg-data"]), workload("web", ["a", "b"]), workload("api", [])];
  const named = (word: string): string | undefined => claimNamed(word, ["spare"], workloads);
  expect(["spare", "pg_data", "my_db", "web:/b", "new"].map(named)).toEqual([
    "spare",
    "pg-data",
    "pg-data",
    "b",
    undefined,
  ]);
  expect(() => named("web")).toThrow("several volumes");
  expect(() => named("api")).toThrow("has no volume");
});
