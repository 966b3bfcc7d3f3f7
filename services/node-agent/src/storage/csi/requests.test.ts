import type { CSIDriver } from "@trireme/api";
import { expect, it } from "vitest";
import type { VolumeRequest } from "../volumes/plugin.ts";
import { capabilityOf, groupOf } from "./requests.ts";
import type { Capabilities } from "./rpc.ts";

const pod = { metadata: { name: "web", uid: "u" }, spec: { securityContext: { fsGroup: 7 } } };
const csi = { driver: "d", volumeHandle: "h", fsType: "ext4" };
const requestOf = (spec: object) =>
  ({
    pod,
    volume: { name: "v" },
    readOnly: false,
    persistent: { metadata: { name: "pv" }, spec: { csi, ...spec } },
  }) as unknown as VolumeRequest;

it.each([
  ["ReadWriteOnce", [1, 7]],
  ["ReadWriteOncePod", [1, 6]],
  ["ReadOnlyMany", [3, 3]],
  ["ReadWriteMany", [5, 5]],
])("requests %s with the modes %j, without and with single-node modes", (mode, expected) => {
  const modeWith = (singleNodeModes: boolean) =>
    capabilityOf(requestOf({ accessModes: [mode] }), { singleNodeModes } as Capabilities).accessMode?.mode;
  expect([false, true].map(modeWith)).toEqual(expected);
});

it.each([
  [{ accessModes: ["ReadWriteOncePod"] }, undefined, false, 7],
  [{ accessModes: ["ReadWriteMany"] }, undefined, false, undefined],
  [{ accessModes: ["ReadWriteMany"] }, "File", false, 7],
  [{ csi: { ...csi, fsType: "" } }, undefined, false, undefined],
  [{ csi: { ...csi, readOnly: true } }, "File", false, undefined],
  [{ volumeMode: "Block" }, "File", false, undefined],
  [{}, undefined, false, 7],
  [{}, "None", false, undefined],
  [{}, "File", true, undefined],
])("for %j, the policy %s and mountGroup %s, applies the group %s", (spec, fsGroupPolicy, mountGroup, group) => {
  expect(groupOf(requestOf(spec), { spec: { fsGroupPolicy } } as CSIDriver, { mountGroup } as Capabilities)).toBe(
    group,
  );
});
