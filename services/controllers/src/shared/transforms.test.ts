import type { ConfigMap } from "@trireme/api";
import { HOST_LABEL, SETTINGS_CONFIGMAP } from "@trireme/contracts";
import { expect, it } from "vitest";
import { ROOT_CA_CONFIGMAP, trimConfigMap } from "./transforms.ts";

const mapOf = (metadata: ConfigMap["metadata"]): ConfigMap => ({
  apiVersion: "v1",
  kind: "ConfigMap",
  data: { key: "value" },
  metadata: { ...metadata, annotations: { key: "value" }, managedFields: [] },
});

it("keeps the ConfigMaps that controllers read", () => {
  const host = mapOf({ name: "host", namespace: "kube-system", labels: { [HOST_LABEL]: "server" } });
  for (const map of [host, mapOf(SETTINGS_CONFIGMAP), mapOf({ name: ROOT_CA_CONFIGMAP, namespace: "shop" })]) {
    expect(trimConfigMap(map)).toEqual(map);
  }
});

it("keeps only what garbage collection needs of other ConfigMaps", () => {
  const metadata = { name: "a", namespace: "shop", uid: "1", finalizers: ["orphan"], ownerReferences: [] };
  expect(trimConfigMap(mapOf(metadata))).toEqual({ apiVersion: "v1", kind: "ConfigMap", metadata });
});
