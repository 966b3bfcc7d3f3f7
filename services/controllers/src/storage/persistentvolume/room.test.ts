import type { PersistentVolume, Pod } from "@trireme/api";
import type { Replacement } from "@trireme/contracts";
import { expect, it } from "vitest";
import type { ClaimObserved } from "./claim-decision.ts";
import { roomProblem } from "./room.ts";

const MOVE: Replacement = {
  id: "m",
  source: "move",
  from: "n1",
  node: "n2",
  volumes: ["own"],
  phase: "Preparing",
  revision: 1,
  since: 0,
};

const volume = (name: string, operation?: Replacement): PersistentVolume => ({
  metadata: { name },
  spec: { claimRef: { namespace: "shop", name } },
  status: { phase: "Bound", data: { operation } },
});

const pod = (claimName: string, nodeName: string): Pod => ({
  metadata: { name: `${claimName}-${nodeName}`, namespace: "shop" },
  spec: {
    nodeName,
    containers: [{ name: "app", resources: { requests: { memory: "1Gi" } } }],
    volumes: [{ name: "data", persistentVolumeClaim: { claimName } }],
  },
});

/** n2 has room for one pod. */
function problemBeside(other: Pod): string | undefined {
  const observed: Partial<ClaimObserved> = {
    volumes: [
      volume("own", MOVE),
      volume("resting"),
      volume("arriving", { ...MOVE, volumes: ["arriving"] }),
      volume("switching", { ...MOVE, volumes: ["switching"], phase: "Switching" }),
    ],
    node: (name) => ({ metadata: { name }, status: { allocatable: { memory: "1Gi", pods: "10" } } }),
    allPods: () => [pod("own", "n1"), other],
  };
  return roomProblem(observed as ClaimObserved, MOVE);
}

it.each([
  ["on the target", pod("resting", "n2")],
  ["whose volume is on its way to the target", pod("arriving", "n3")],
  ["that waits for a volume whose move has stopped its pods", pod("switching", "")],
])("counts a pod %s", (_, other) => expect(problemBeside(other)).toContain("node n2 has insufficient memory"));

it.each<[string, Pod]>([
  ["on another node", pod("resting", "n3")],
  ["that has no node although its volume is still copied", pod("arriving", "")],
  ["that has ended", { ...pod("resting", "n2"), status: { phase: "Succeeded" } }],
  ["that is a standby of the same volume", pod("own", "n2")],
])("ignores a pod %s", (_, other) => expect(problemBeside(other)).toBeUndefined());
