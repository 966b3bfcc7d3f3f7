import type { PersistentVolumeClaim } from "@trireme/api";
import type { ProjectVolume } from "@trireme/compose";
import { IMPORT_READ_ONLY, IMPORT_STATE, MOVE_STATE } from "@trireme/contracts";
import { expect, it } from "vitest";
import { type DockerContainer, READER_LABEL, runningUsers } from "../volumes/docker.ts";
import { dockerVolumeOf, planFills, treatmentOf, withPendingMark } from "./fill.ts";

const claim = (annotations: object, volumeName = "pv"): PersistentVolumeClaim =>
  ({ metadata: { name: "data", annotations }, spec: { volumeName } }) as PersistentVolumeClaim;

it.each([
  ["a missing claim", undefined, false, true, "fill"],
  ["a claim that no pod has used", claim({}, ""), false, true, "fill"],
  ["a claim that a pod waits for", claim({}, ""), true, true, "keep"],
  ["an interrupted first copy", claim({ [IMPORT_STATE]: "pending" }), false, true, "fill"],
  ["the copy of a failed move", claim({ [IMPORT_STATE]: "complete", [MOVE_STATE]: "copying" }), false, true, "fill"],
  ["a copy that may have served", claim({ [MOVE_STATE]: "unconfirmed" }), false, true, "keep"],
  ["a claim without a state", claim({}), false, false, "keep"],
  ["a read-only copy", claim({ [IMPORT_READ_ONLY]: "true" }), true, false, "refresh"],
  ["a read-only copy that gets a writer", claim({ [IMPORT_READ_ONLY]: "true" }), true, true, "keep"],
  ["a written volume that becomes read-only", claim({ [IMPORT_STATE]: "complete" }), false, false, "keep"],
  ["an interrupted replacement", claim({ [IMPORT_STATE]: "switching" }), false, true, "stop"],
])("treats %s", (_, live, hasPods, hasWriters, treatment) => {
  expect(treatmentOf(live, { hasPods, hasWriters })).toBe(treatment);
});

function container(source: string, labels: Record<string, string>, type = "volume"): DockerContainer {
  const all = Object.entries({ project: "my_shop", service: "my_db", ...labels });
  return {
    name: source,
    hostname: "",
    isRunning: true,
    image: "",
    imageId: "",
    openPorts: [],
    restart: "no",
    ports: [],
    labels: Object.fromEntries(all.map(([key, value]) => [`com.docker.compose.${key}`, value])),
    mounts: [{ type, source, target: "/data", isWritable: true }],
  };
}

it("finds the named Docker volume, or else the anonymous one of the service's first container", () => {
  const id = (digit: number): string => `${digit}`.repeat(64);
  const containers = [
    container(id(1), { project: "other" }),
    container(id(2), { oneoff: "True" }),
    container(id(3), { service: "web" }),
    container(id(4), { "container-number": "2" }),
    container(id(5), { "container-number": "1" }),
  ];
  const find = (target: string, origin?: ProjectVolume["origin"]): string | undefined => {
    const volume = { claim: "data", mounts: [{ service: "my-db", target }], origin } as unknown as ProjectVolume;
    return dockerVolumeOf("my-shop", volume, { volumes: ["my_shop_data"], containers });
  };
  expect(find("/data", { dockerVolume: "my_shop_data" })).toBe("my_shop_data");
  expect(find("/data")).toBe(id(5));
  expect(find("/other")).toBeUndefined();
});

it("finds the containers that write to a folder", () => {
  const containers = ["/a", "/a/data", "/a/data/pg", "/a/database", "/a/d", "/"].map((source) =>
    container(source, {}, "bind"),
  );
  expect(runningUsers({ volumes: [], containers }, { folder: "/a/data" })).toEqual(["/a", "/a/data", "/a/data/pg"]);
});

it("ignores a reader of tri, but no container that writes with its label", () => {
  const users = [true, false].map((isWritable) => {
    const one = container("data", {});
    const labelled = { ...one, labels: { [READER_LABEL]: "" }, mounts: [{ ...one.mounts[0]!, isWritable }] };
    return runningUsers({ volumes: [], containers: [labelled] }, { dockerVolume: "data" });
  });
  expect(users).toEqual([["data"], []]);
});

it("fills a claim that was bound before an interrupted apply began to copy", () => {
  const change = { manifest: { object: { ...claim({}), kind: "PersistentVolumeClaim" } } };
  const treatments = ["data", "other"].map((name) => {
    const { object } = withPendingMark(change as never, [{ claim: { name }, source: {} }] as never).manifest;
    return treatmentOf(object as PersistentVolumeClaim, { hasPods: false, hasWriters: true });
  });
  expect(treatments).toEqual(["fill", "keep"]);
});

it("never fills an NFS export", async () => {
  const spec = { containers: [], volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }] };
  const changes = [{ manifest: { object: { kind: "Deployment", spec: { template: { spec } } } } }];
  const plan = { changes, conversion: { volumes: [{ claim: "data", nfs: {} }] } };
  expect(await planFills(undefined as never, "shop", plan as never, {} as never)).toEqual([]);
});
