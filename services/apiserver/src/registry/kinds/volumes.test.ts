/** Goal: a volume's record and a claim's request change only on purpose. Method: writes through the pipeline. */
import {
  HOSTNAME_LABEL,
  type KubeObject,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Resource,
  VolumeCopies,
  VolumeData,
} from "@trireme/api";
import { NO_REQUEST, recordOf, requestPatch } from "@trireme/contracts";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ADMIN, type Fixture, callerNamed, startPipeline } from "../../../testing/fixture.ts";

let fixture: Fixture;
beforeAll(async () => {
  fixture = await startPipeline();
});
afterAll(() => fixture.stop());

const SIZE = { storage: "1Gi" };
const SNAPSHOT = { id: "0a", at: 1000 };
const REQUEST = { id: "r", source: "snapshot", ref: "0a", others: ["b"], ifEmpty: true } as const;
const OPERATION = {
  id: "r",
  source: "move",
  phase: "Preparing",
  volumes: ["v"],
  from: "n1",
  node: "n2",
  since: 0,
  revision: 0,
} as const;
const REPORT = { id: "r", phase: "Preparing" } as const;

function targetOf({ metadata: { name, namespace } }: KubeObject) {
  return { resource: (namespace ? PERSISTENTVOLUMECLAIMS : PERSISTENTVOLUMES) as Resource, name, namespace };
}

async function update<T extends KubeObject>(object: T, subresource?: string): Promise<T> {
  const target = { ...targetOf(object), ...(subresource && { subresource }) };
  return (await fixture.pipeline.update(ADMIN, target, object, {})).object as T;
}

async function patch<T extends KubeObject>(object: T, body: object, type: "merge" | "strategic" = "merge"): Promise<T> {
  return (await fixture.pipeline.patch(ADMIN, targetOf(object), { type, body })).object as T;
}

async function patchStatus<T extends KubeObject>(object: T, body: object, caller = ADMIN): Promise<T> {
  const target = { ...targetOf(object), subresource: "status" };
  return (await fixture.pipeline.patch(caller, target, { type: "merge", body })).object as T;
}

function placeOn(node: string) {
  const nodeSelectorTerms = [{ matchExpressions: [{ key: HOSTNAME_LABEL, operator: "In", values: [node] }] }];
  return { local: { path: `/${node}` }, nodeAffinity: { required: { nodeSelectorTerms } } };
}

async function createVolume(status = {}): Promise<PersistentVolume> {
  const metadata = { name: crypto.randomUUID(), labels: { [HOSTNAME_LABEL]: "n1" } };
  const spec = { accessModes: ["ReadWriteOnce"], capacity: SIZE, ...placeOn("n1") };
  const volume = { apiVersion: "v1", kind: "PersistentVolume", metadata, spec, status };
  return (await fixture.create(volume)) as PersistentVolume;
}

const volumeWith = async (data: object) => patchStatus(await createVolume(), { status: { data } });

async function claimWith(replace: object): Promise<PersistentVolumeClaim> {
  const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: SIZE } };
  const claim = { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: crypto.randomUUID() }, spec };
  return patch((await fixture.create(claim)) as PersistentVolumeClaim, { spec: { replace } });
}

describe.each([
  ["an update", undefined],
  ["an update of the status", "status"],
])("%s by a client that knows only Kubernetes' fields", (_, subresource) => {
  it("keeps the record of a volume", async () => {
    const data = { epoch: 2, home: "n1", operation: OPERATION };
    const volume = await volumeWith(data);
    expect(recordOf(await update({ ...volume, status: { phase: "Bound" } }, subresource))).toEqual(data);
  });

  it("keeps the request of a claim, and its progress", async () => {
    const data = { progress: REPORT };
    const claim = await patchStatus(await claimWith(REQUEST), { status: { data } });
    const { replace: _, ...spec } = claim.spec;
    const written = await update({ ...claim, spec, status: { phase: "Bound" } }, subresource);
    expect(written).toMatchObject({ spec: { replace: REQUEST }, status: { data } });
  });
});

describe("a request", () => {
  it.each<[string, (claim: PersistentVolumeClaim) => Promise<PersistentVolumeClaim>]>([
    ["a merge patch", (claim) => patch(claim, { spec: { replace: NO_REQUEST } })],
    ["a strategic patch", (claim) => patch(claim, { spec: { replace: NO_REQUEST } }, "strategic")],
    ["requestPatch", (claim) => patch(claim, requestPatch(claim).body)],
    ["an update", (claim) => update({ ...claim, spec: { ...claim.spec, replace: NO_REQUEST } })],
  ])("is withdrawn by an empty id in %s", async (_, withdraw) => {
    expect(await withdraw(await claimWith(REQUEST))).not.toHaveProperty("spec.replace");
  });

  it("is refused in a template, where it would run for each new claim", async () => {
    const { spec } = await claimWith(REQUEST);
    const volumes = [{ name: "v", ephemeral: { volumeClaimTemplate: { spec } } }];
    const pod = {
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name: "p" },
      spec: { containers: [{ name: "c", image: "i" }], volumes },
    };
    await expect(fixture.create(pod)).rejects.toThrow("may not be set in a template");
  });

  it("inherits no field from the one that requestPatch replaces, which must be the one that was read", async () => {
    const claim = await claimWith(REQUEST);
    const move = { id: "next", source: "move", node: "n2" } as const;
    expect((await patch(claim, requestPatch(claim, move).body)).spec.replace).toEqual(move);
    await expect(patch(claim, requestPatch(claim).body)).rejects.toMatchObject({ code: "Conflict" });
  });

  it.each([
    ["id", "../b"],
    ["ref", "../b/r"],
    ["ref", "_standby"],
    ["node", "--all"],
    ["others", ["../b"]],
    ["others", Array.from({ length: 64 }, () => "b")],
    ["source", "other"],
    ["source", null],
    ["upTo", "Done"],
  ])("is refused with a malformed %s (%#)", async (field, value) => {
    await expect(claimWith({ ...REQUEST, [field]: value })).rejects.toThrow(`spec.replace.${field}`);
  });
});

describe("a record", () => {
  it("has only the snapshots when its volume is created", async () => {
    const copies = { snapshots: [SNAPSHOT], fresh: { fenceMs: 1 } };
    const { status } = await createVolume({
      phase: "Bound",
      data: { epoch: 2, home: "n2", operation: OPERATION, copies },
    });
    expect(status?.phase).toBe("Pending");
    expect(status?.data).toEqual({ copies: { snapshots: [SNAPSHOT] } });
  });

  it("keeps an empty list of snapshots, which tells a lost backup from none", async () => {
    expect(recordOf(await volumeWith({ copies: { snapshots: [] } }))).toEqual({ copies: { snapshots: [] } });
  });

  it("has a time for each snapshot, even if a node omits it", async () => {
    const { copies } = recordOf(await volumeWith({ copies: { snapshots: [{ id: "0a" }] } }));
    expect(copies?.snapshots).toEqual([{ id: "0a", at: 0 }]);
  });

  it.each([1, null])("cannot return to an earlier epoch: %s", async (epoch) => {
    const volume = await volumeWith({ epoch: 2 });
    await expect(patchStatus(volume, { status: { data: { epoch } } })).rejects.toThrow("must not decrease");
  });

  it("changes the path and the affinity only with the home, and nothing else of the spec", async () => {
    const volume = await volumeWith({ home: "n1" });
    const status = { data: { home: "n2" } };
    for (const [field, value] of Object.entries(placeOn("n2")))
      await expect(patch(volume, { spec: { [field]: value }, status })).rejects.toThrow("immutable");
    const spec = { ...placeOn("n2"), persistentVolumeReclaimPolicy: "Delete" };
    expect((await patchStatus(volume, { spec, status: { data: { epoch: 1 } } })).spec).toEqual(volume.spec);
    const metadata = { labels: { [HOSTNAME_LABEL]: "n2" }, annotations: { a: "b" } };
    const moved = await patchStatus(volume, { metadata, spec, status });
    expect(moved).toMatchObject({ metadata, status });
    expect(moved.spec).toEqual({ ...volume.spec, ...placeOn("n2") });
  });

  it.each([
    ["snapshots[0].id", { copies: { snapshots: [{ ...SNAPSHOT, id: "0".repeat(65) }] } }],
    ["snapshots[0].id", { copies: { snapshots: [{ ...SNAPSHOT, id: "FORGED" }] } }],
    ["snapshots[0].id", { copies: { snapshots: [{ at: 0 }] } }],
    ["snapshots[0].at", { copies: { snapshots: [{ ...SNAPSHOT, at: 9e15 }] } }],
    ["copies.snapshots", { copies: { snapshots: Array.from({ length: 1001 }, () => SNAPSHOT) } }],
    ["copy.holder", { copies: { fresh: { copy: { ...SNAPSHOT, bytes: 1, holder: "n2; sh" } } } }],
    ["copy.holder", { copies: { fresh: { copy: SNAPSHOT } } }],
    ["fresh.fenceMs", { copies: { fresh: { fenceMs: -1 } } }],
    ["report.message", { report: { ...REPORT, message: { toString: 1 } } }],
    ["report.message", { report: { ...REPORT, message: "x".repeat(2001) } }],
    ["report.phase", { report: { ...REPORT, phase: "x".repeat(2001) } }],
    ["snapshots[0].draft", { report: { ...REPORT, snapshots: [{ id: "0a", draft: "../b" }] } }],
  ])("is refused with a malformed %s (%#)", async (field, data) => {
    await expect(volumeWith(data)).rejects.toThrow(field);
  });
});

describe("while n2 prepares the move of a volume from n1", () => {
  /** Returns the nodes whose patch changes the volume. */
  async function writersOf(body: object): Promise<string[]> {
    const writers: string[] = [];
    for (const node of ["n1", "n2", "n3"]) {
      const volume = await volumeWith({ epoch: 1, home: "n1", operation: OPERATION });
      try {
        const { metadata } = await patchStatus(volume, body, callerNamed(`system:node:${node}`, "system:nodes"));
        if (metadata.resourceVersion !== volume.metadata.resourceVersion) writers.push(node);
      } catch (thrown) {
        expect(thrown).toMatchObject({ code: "Forbidden" });
      }
    }
    return writers;
  }

  type Row = [field: string, writers: string[], value: unknown];
  const OF_RECORD: Row[] = [
    ["epoch", [], 2],
    ["home", [], "n2"],
    ["operation", [], { phase: "Switching" }],
    ["report", ["n2"], REPORT],
    ["isTorn", [], true],
    ["ended", [], [{ epoch: 0, outcome: "Continued" }]],
    ["confirmedRevision", [], 1],
    ["check", [], { phase: "Conflict" }],
  ];
  const OF_COPIES: Row[] = [
    ["snapshots", ["n1"], [SNAPSHOT]],
    ["fresh", ["n1"], { fenceMs: 1 }],
    ["standbys", [], { id: "g", workload: "db", phase: "Running", members: [{ node: "n1" }] }],
    ["kept", [], { id: "r", node: "n1" }],
  ];

  it("each field of the record has its writers listed here", () => {
    const fields = Object.keys({ ...VolumeData.fields, ...VolumeCopies.fields }).filter((one) => one !== "copies");
    expect([...OF_RECORD, ...OF_COPIES].map(([field]) => field)).toEqual(fields);
  });

  it.each(OF_RECORD)("the nodes that can write the record's %s are %j", async (field, writers, value) => {
    expect(await writersOf({ status: { data: { [field]: value } } })).toEqual(writers);
  });

  it.each(OF_COPIES)("the nodes that can write the copies' %s are %j", async (field, writers, value) => {
    expect(await writersOf({ status: { data: { copies: { [field]: value } } } })).toEqual(writers);
  });

  it.each([
    ["the spec", { spec: placeOn("n2") }],
    ["the spec with the home", { spec: placeOn("n2"), status: { data: { home: "n2" } } }],
    ["the label", { metadata: { labels: { [HOSTNAME_LABEL]: "n2" } } }],
    ["the phase", { status: { phase: "Released" } }],
    ["the record by removing it", { status: { data: null } }],
  ])("no node can change %s", async (_, body) => {
    expect(await writersOf(body)).toEqual([]);
  });
});
