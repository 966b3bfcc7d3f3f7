import type { Pod } from "@trireme/api";
import { expect, it } from "vitest";
import type { Facts } from "./facts.ts";
import { diagnosePod } from "./pod.ts";

const TAINT = "kubectl taint node n1 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute";
const node = (name: string, status: string) => ({
  metadata: { name },
  status: { conditions: [{ type: "Ready", status }] },
});
const NODES = [node("n1", "Unknown"), node("n2", "True")];
const pod = (name: string, spec: object, kind = "ReplicaSet") =>
  ({
    metadata: { name, namespace: "a", ownerReferences: [{ kind, controller: true }] },
    spec: { containers: [], volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }], ...spec },
  }) as unknown as Pod;

it("names the taint for a StatefulSet's pod on an unreachable node", () => {
  const member = pod("db-0", { nodeName: "n1", volumes: [] }, "StatefulSet");
  expect(diagnosePod({ now: 0, nodes: NODES }, member).fixes).toMatchObject([{ command: TAINT }]);
});

it.each([
  [TAINT, { nfs: {} }, NODES],
  ["tri delete pod old --force", { nfs: {} }, NODES.slice(1)],
  ["tri describe volumeattachments", { csi: { driver: "ebs.csi.aws.com" } }, NODES],
])("names `%s` for a replacement that waits for its volume", (command, source, nodes) => {
  const pods = [pod("old", { nodeName: "n1" }), pod("new", {})];
  const volumes = [{ spec: { ...source, claimRef: { namespace: "a", name: "data" } }, status: { phase: "Bound" } }];
  const { causes } = diagnosePod({ now: 0, nodes, pods, volumes } as unknown as Facts, pods[1]!);
  expect(causes).toMatchObject([{ fixes: [{ command: expect.stringContaining(command) }] }]);
});
