import { type EndedEpoch, type PersistentVolume, SET_ASIDE, ORPHANED_FOLDERS, type VolumeData } from "@trireme/api";
import { expect, it } from "vitest";
import { type Stamp, classifyFolder } from "./epochs.ts";
import { partialCopiesOf, standbyNodesOf } from "./generations.ts";
import { orphanedFoldersOn, permanentId, setAsideOn } from "./set-aside.ts";

const volumeWith = (data: VolumeData): PersistentVolume => ({
  metadata: { name: "pv", resourceVersion: "1" },
  spec: { nodeAffinity: {}, claimRef: { namespace: "shop" } },
  status: { data: { home: "a", epoch: 3, ...data } },
});
const ended = (epoch: number, home: string, outcome: EndedEpoch["outcome"], more = {}): EndedEpoch => ({
  epoch,
  home,
  outcome,
  ...more,
});
const members = [
  { node: "a", token: "ta" },
  { node: "b", token: "tb", hasCopy: true as const },
  { node: "c", token: "tc" },
  {},
];
const STANDBYS: VolumeData = { copies: { standbys: { id: "g", workload: "db", phase: "Running", members } } };
const memberAt = (epoch: number, generation: string, token: string): Stamp => ({
  epoch,
  member: { generation, token },
});

it.each<[string, Stamp | undefined, VolumeData, string]>([
  ["a", undefined, {}, "Current"],
  ["b", undefined, {}, "Unknown"],
  ["a", { epoch: 3 }, {}, "Current"],
  ["b", { epoch: 3 }, {}, "Unknown"],
  ["a", { epoch: 4 }, {}, "Newer"],
  ["b", { epoch: 4 }, {}, "Unknown"],
  ["b", { epoch: 4 }, { check: { phase: "Waiting" } }, "Newer"],
  ["a", { epoch: 4 }, STANDBYS, "Unknown"],
  ["b", memberAt(3, "g", "tb"), STANDBYS, "Current"],
  ["b", memberAt(3, "g", "ta"), STANDBYS, "Unknown"],
  ["b", memberAt(3, "h", "tb"), STANDBYS, "Unknown"],
])("the folder of node %s with the stamp %j is classified by the record (%#)", (node, stamp, data, type) => {
  expect(classifyFolder({ volume: volumeWith(data), revision: 1 }, node, stamp)).toEqual({ type });
});

const lost = { from: 1, to: 2 };

it.each<[string, EndedEpoch[], object]>([
  ["is not recorded", [ended(2, "a", "Continued")], { type: "Unknown" }],
  [
    "continued",
    [ended(0, "b", "Abandoned"), ended(1, "a", "Continued"), ended(2, "a", "Continued")],
    { type: "Continued" },
  ],
  ["had another leader", [ended(1, "b", "Continued", { generation: "g" })], { type: "Standby" }],
  ["had another generation", [ended(1, "b", "Continued", { generation: "h" })], { type: "Unknown" }],
  [
    "continued elsewhere",
    [ended(1, "a", "Continued"), ended(2, "b", "Replaced", { request: "r" })],
    { type: "Unknown" },
  ],
  [
    "was moved later",
    [ended(1, "a", "Continued"), ended(2, "a", "Replaced", { request: "r" })],
    { type: "Replaced", request: "r" },
  ],
  ["was replaced in place", [ended(1, "a", "Replaced")], { type: "Unknown" }],
  ["was abandoned", [ended(1, "a", "Abandoned", { lost })], { type: "Abandoned", lost }],
])("an older folder is classified by the end of its epoch, which %s", (_, history, expected) => {
  expect(classifyFolder({ volume: volumeWith({ ended: history }), revision: 1 }, "a", memberAt(1, "g", "t"))).toEqual(
    expected,
  );
});

it("separates the standbys that have had a copy from those that never caught up", () => {
  expect(standbyNodesOf(volumeWith(STANDBYS))).toEqual(["b"]);
  expect(standbyNodesOf(volumeWith({ ...STANDBYS, home: "b" }))).toEqual([]);
  expect(partialCopiesOf(volumeWith(STANDBYS))).toMatch(
    /^db-2 had not caught up.*`tri exec -T -p shop db-2 -- pg_dumpall /,
  );
  expect(partialCopiesOf(volumeWith({}))).toBeUndefined();
});

it("reads the lost writes of one volume, and the valid names of orphaned folders, from a node", () => {
  const period = { from: 1000, to: 5000 };
  const entries = [
    `pv/${permanentId(period)}`,
    `pv/${permanentId({ to: 9000 })}`,
    "pv/request",
    `other/${permanentId(period)}`,
  ];
  const node = {
    metadata: { name: "a", annotations: { [SET_ASIDE]: entries.join(), [ORPHANED_FOLDERS]: "pvc-1,../x,a b," } },
  };
  expect(setAsideOn(node, "pv")).toEqual([{ node: "a", ...period }]);
  expect(orphanedFoldersOn(node)).toEqual(["pvc-1"]);
});
