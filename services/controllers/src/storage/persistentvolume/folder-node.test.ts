import { HOSTNAME_LABEL, type PersistentVolume, type Pod } from "@trireme/api";
import { BACKUP_FOLDER } from "@trireme/contracts";
import { expect, it } from "vitest";
import { followWriter } from "./folder-node.ts";

const claim = { metadata: { name: "data" }, spec: {} };
const folder = (node: string, more = {}): PersistentVolume => ({
  metadata: { name: "v", labels: { [HOSTNAME_LABEL]: node }, annotations: { [BACKUP_FOLDER]: "true" } },
  spec: { hostPath: { path: "/data" }, ...more },
});
const pod = (nodeName: string, readOnly = false): Pod => ({
  metadata: { name: nodeName },
  spec: {
    nodeName,
    containers: [{ name: "c", volumeMounts: [{ name: "v", mountPath: "/v", readOnly }] }],
    volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }],
  },
  status: { phase: "Running" },
});

it("a folder that all nodes see is saved by the node of a writer", () => {
  const observed = { claim, pods: [pod("n1", true), pod("n2"), pod("n3")] };
  expect(followWriter(observed, folder("n1"))?.actions).toEqual([{ type: "writeVolume", volume: folder("n2") }]);
  expect(followWriter(observed, folder("n3"))).toBeUndefined();
  expect(followWriter(observed, folder("n1", { nodeAffinity: {} }))).toBeUndefined();
});
