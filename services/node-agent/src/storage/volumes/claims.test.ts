import { TriremeError } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { expect, it } from "vitest";
import { ApiClaimSource, uploadPath } from "./claims.ts";

it("lists volumes from the API only while the cache may lack a mounted one", async () => {
  const volume = { metadata: { name: "pv", resourceVersion: "7" }, spec: { claimRef: { uid: "c" } } };
  const claim = {
    metadata: { uid: "c", annotations: { "pv.kubernetes.io/bind-completed": "yes" } },
    spec: { volumeName: "pv" },
    status: { phase: "Bound" },
  };
  const api = {
    get: async (name: string) => (name === "pv" ? volume : claim),
    list: async () => ({ items: [volume] }),
  };
  const cache = { hasSynced: true, revision: 6, list: () => [] };
  const source = new ApiClaimSource({ resource: () => api } as unknown as ApiClient, () => undefined, cache);
  expect(await source.volumes()).toEqual([]);
  await source.volumeOf({ metadata: { name: "p" }, spec: { containers: [] } }, "data");
  expect(await source.volumes()).toEqual([volume]);
  cache.revision = 7;
  expect(await source.volumes()).toEqual([]);
});

it("rejects the claim of an ephemeral volume that the pod does not own", async () => {
  const api = { get: async () => ({ metadata: { name: "p-v", namespace: "ns" }, spec: {} }) };
  const cache = { hasSynced: true, revision: 0, list: () => [] };
  const source = new ApiClaimSource({ resource: () => api } as unknown as ApiClient, () => undefined, cache);
  const pod = { metadata: { name: "p", uid: "u" }, spec: { containers: [], volumes: [{ name: "v", ephemeral: {} }] } };
  await expect(source.volumeOf(pod, "p-v")).rejects.toThrow("pod is not owner");
});

it("returns no volume whose epoch is from before a restore of the cluster's state", async () => {
  const volume = {
    metadata: { name: "pv" },
    spec: { claimRef: {}, nodeAffinity: {} },
    status: { data: { home: "n1", confirmedRevision: 7 } },
  };
  const metadata = { annotations: { "pv.kubernetes.io/bind-completed": "yes" } };
  const api = {
    get: async () => ({ metadata, spec: { volumeName: "pv" }, status: { phase: "Bound" } }),
    list: async ({ fieldSelector = "" }) => ({
      items: fieldSelector === "metadata.name=pv" ? [volume] : [],
      resourceVersion: "1000000008",
    }),
  };
  const cache = { hasSynced: true, revision: 8, list: () => [] };
  const source = new ApiClaimSource({ resource: () => api } as unknown as ApiClient, () => undefined, cache);
  const pod = { metadata: { name: "p" }, spec: { containers: [] } };
  await expect(source.volumeOf(pod, "data")).rejects.toThrow("have not compared their folders");
});

const BOUND = {
  metadata: { uid: "c", annotations: { "pv.kubernetes.io/bind-completed": "yes" } },
  spec: { volumeName: "pv" },
  status: { phase: "Bound" },
};
const OWN = { metadata: { name: "pv" }, spec: { claimRef: { uid: "c" } } };
const ON_N2 = { matchFields: [{ key: "metadata.name", operator: "In", values: ["n2"] }] };

it.each([
  ["PVC ns/data: failed to fetch PVC from API server: absent", new TriremeError("NotFound", "absent"), [OWN]],
  [/^no server$/, new TriremeError("ServiceUnavailable", "no server"), [OWN]],
  ["PVC is not bound", { metadata: {}, spec: {} }, [OWN]],
  ['PV "pv" does not exist', BOUND, []],
  ["bound to another claim: blog/db", BOUND, [{ ...OWN, spec: { claimRef: { namespace: "blog", name: "db" } } }]],
  ["did not finish", BOUND, [{ ...OWN, status: { data: { isTorn: true } } }]],
  [
    "NodeAffinity",
    BOUND,
    [{ ...OWN, spec: { ...OWN.spec, nodeAffinity: { required: { nodeSelectorTerms: [ON_N2] } } } }],
  ],
])("returns no volume, but the error %s", async (message, claim, items) => {
  const api = {
    get: async () => (claim instanceof Error ? Promise.reject(claim) : claim),
    list: async () => ({ items }),
  };
  const cache = { hasSynced: true, revision: 0, list: () => [] };
  const node = { metadata: { name: "n1" } };
  const source = new ApiClaimSource({ resource: () => api } as unknown as ApiClient, () => node, cache);
  const pod = { metadata: { name: "p", namespace: "ns" }, spec: { containers: [] } };
  await expect(source.volumeOf(pod, "data")).rejects.toThrow(message);
});

it.each([
  ["another import", { id: "other", phase: "Receiving" }],
  ["its import once that has been uploaded", { id: "pod", phase: "Preparing" }],
])("gives a pod no folder of %s", async (_, operation) => {
  const volume = { ...OWN, status: { data: { operation } } };
  const path = uploadPath("/absent", volume as never, { metadata: { uid: "pod" } } as never);
  await expect(path).rejects.toThrow("the import has not started");
});
