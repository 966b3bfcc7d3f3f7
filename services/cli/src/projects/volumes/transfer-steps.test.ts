import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { PODS, type Pod } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { IMPORT_STAGING, IMPORT_STATE, MOVE_STATE, UPLOAD_FOR } from "@trireme/contracts";
import { awaitRequest, runRequest, submitRequest } from "@trireme/operations";
import { beforeEach, expect, it, vi } from "vitest";
import { download } from "../../kubectl/pods/copy.ts";
import type { Progress } from "../../shared/progress.ts";
import { type ClaimRef, type RunScript, waitUntilGone, withCopyPod } from "./copy-pod.ts";
import type { Source } from "./endpoints.ts";
import { type Entries, encode } from "./entries.ts";
import { copyFromBackup } from "./from-backup.ts";
import * as scripts from "./import-scripts.ts";
import { findVolume } from "./resolve.ts";
import { copyEach, exportVolume, fillVolume, importVolume, markMove } from "./transfer.ts";

vi.mock("@trireme/operations", async (original) => ({
  ...(await original<object>()),
  awaitRequest: vi.fn(),
  runRequest: vi.fn(),
  submitRequest: vi.fn(),
}));
vi.mock("./copy-pod.ts", async (original) => ({
  ...(await original<object>()),
  waitUntilGone: vi.fn(),
  withCopyPod: vi.fn(),
}));
vi.mock("./resolve.ts", () => ({ findVolume: vi.fn() }));
vi.mock("../../kubectl/pods/copy.ts", () => ({ download: vi.fn() }));
vi.mock("../../kubectl/objects/output.ts", () => ({ printNote() {}, printable: String }));

/** The scripts, writes, requests and notes, in their order. */
let steps: unknown[];
let users: object[];
let stored: { metadata: { name: string; annotations?: object }; spec: object; status?: object };
let inspected: string;

const step = async (value: unknown): Promise<void> => void steps.push(value);
const api = {
  get: async () => stored,
  create: step,
  patch: (_: string, { body }: { body: typeof stored }) => step(body.metadata.annotations),
};
const resource = (kind: { resource: string }) => ({
  ...api,
  list: async () => ({ items: { [PODS.resource]: users, persistentvolumeclaims: [stored] }[kind.resource] ?? [] }),
});
const claim = { client: { resource }, namespace: "shop", name: "data" } as unknown as ClaimRef;
const progress = { note: (text: string) => void steps.push(text), tick() {} } as Progress;
const startedPods = (): Pod[] => vi.mocked(withCopyPod).mock.calls.map(([, pod]) => pod);

async function* files(...paths: string[]): Entries {
  const file = { type: "file", mode: 0o600, uid: 0, gid: 0, mtime: new Date(0), size: 3 } as const;
  for (const path of paths) yield { ...file, path, content: Readable.from([Buffer.from("123")]) };
}
const source: Source = { name: "dump.tar", read: () => files("rows") };

function user(name: string, claimName = "data", rest: object = {}) {
  return { metadata: { name }, spec: { nodeName: "n2", volumes: [{ persistentVolumeClaim: { claimName } }] }, ...rest };
}

const run: RunScript = async (script, { stdin, stdout } = {}) => {
  steps.push(Object.entries(scripts).find(([, text]) => text === script)?.[0] ?? script.split(" ")[0]);
  if (stdin) await buffer(stdin);
  if (stdout) await stdout(await buffer(encode(files("rows", `${IMPORT_STAGING}/half`))));
  return script === scripts.INSPECT ? inspected : "1";
};

beforeEach(() => {
  vi.resetAllMocks();
  steps = [];
  users = [];
  stored = { metadata: { name: "data" }, spec: { volumeName: "pv" } };
  inspected = "empty";
  vi.mocked(withCopyPod).mockImplementation(async (_claim, wanted, work, onScheduled) => {
    const pod = { ...wanted, metadata: { ...wanted.metadata, uid: "pod" } };
    await onScheduled?.(pod);
    return work(run, pod);
  });
  vi.mocked(submitRequest).mockImplementation((_claim, request) => step(request));
  vi.mocked(runRequest).mockImplementation((_claim, request) => step(request));
  vi.mocked(awaitRequest).mockImplementation((_claim, _request, _print, until = "Done") => step(until));
  vi.mocked(waitUntilGone).mockImplementation((_client, pod) => step(`${pod.metadata.name} is gone`));
});

const fill = (isRefresh: boolean, from = source): Promise<number> =>
  fillVolume(claim, from, { isRefresh, annotations: { from: "here" }, workloads: [], progress });
const COMPLETE = { [IMPORT_STATE]: "complete", from: "here" };

it.each([true, false])("switches to an import only after its upload (replace: %s)", async (replace) => {
  expect(await importVolume(claim, source, { replace, workloads: [], progress })).toBe(3);
  const request = { id: "pod", source: "upload", ifEmpty: !replace };
  expect(steps).toEqual([request, "Receiving", "UPLOAD", { ...request, isUploaded: true }]);
  const tolerations = [{ operator: "Exists", effect: "NoSchedule" }];
  const volumes = [{ persistentVolumeClaim: { claimName: "data" } }];
  const metadata = { annotations: { [UPLOAD_FOR]: "data" } };
  expect(startedPods()).toMatchObject([{ metadata, spec: { tolerations, volumes } }]);
});

it.each([
  ["VolumeNotEmpty", "volume data is not empty"],
  ["VolumeBusy", "refused"],
] as const)("uploads nothing after the refusal %s", async (reason, message) => {
  vi.mocked(awaitRequest).mockRejectedValue(new TriremeError("Invalid", "refused", { reason }));
  await expect(importVolume(claim, source, { replace: false, workloads: [], progress })).rejects.toThrow(message);
  expect(steps).not.toContain("UPLOAD");
});

it("marks a new claim before a pod binds it, and as complete only after the switch", async () => {
  stored.spec = {};
  expect(await fill(false)).toBe(3);
  expect(steps).toEqual([{ [IMPORT_STATE]: "pending" }, "INSPECT", "RECEIVE", "SWITCH", COMPLETE, "FINISH"]);
  expect(startedPods()).toMatchObject([{ spec: { volumes: [{ persistentVolumeClaim: { claimName: "data" } }] } }]);
});

it("refreshes a copy while pods read it", async () => {
  users = [user("web")];
  await fill(true);
  expect(steps).toEqual(["RECEIVE", { [IMPORT_STATE]: "switching" }, "SWITCH", COMPLETE, "FINISH"]);
});

it("fills no volume that has data", async () => {
  inspected = "data";
  await expect(fill(false)).rejects.toThrow("volume data is not empty");
  expect(steps).toEqual(["INSPECT"]);
});

it("fills no volume that a pod uses, or starts to use during the copy", async () => {
  const read = (): Entries => {
    users = [user("web"), user("other", "logs"), user("task", "data", { status: { phase: "Succeeded" } })];
    return files("rows");
  };
  const problems = [{ message: "volume data is in use by web", fix: expect.stringContaining("tri stop web -p shop") }];
  await expect(fill(false, { ...source, read })).rejects.toMatchObject({ problems });
  await expect(fill(false)).rejects.toMatchObject({ problems });
  expect(steps).toEqual(["INSPECT", "RECEIVE", "DISCARD"]);
});

it("waits for a pod that is terminating before it fills the volume", async () => {
  users = [user("web", "data", { metadata: { name: "web", deletionTimestamp: "2026-01-01T00:00:00Z" } })];
  await fill(false);
  expect(steps.slice(0, 2)).toEqual(["web is gone", "INSPECT"]);
});

const exportPaths = (): Promise<number> => {
  const write = async (entries: Entries): Promise<void> => {
    for await (const { path, content } of entries) steps.push(`${path}: ${await buffer(content!)}`);
  };
  return exportVolume(claim, { write }, progress);
};

it("exports a volume without the staging folder of an import", async () => {
  expect(await exportPaths()).toBe(3);
  expect(steps).toEqual(["du", "tar", "rows: 123"]);
});

it("warns that an export may be incomplete or inconsistent", async () => {
  stored.metadata.annotations = { [IMPORT_STATE]: "switching" };
  users = [user("db")];
  await exportPaths();
  expect(steps.slice(0, 2)).toEqual([
    "the last import into data was interrupted",
    "data is in use; a consistent copy of a database needs `tri stop db -p shop` first",
  ]);
});

it("exports no claim that has no volume", async () => {
  stored.spec = {};
  await expect(exportPaths()).rejects.toThrow("has no data");
});

it("marks a move again after a conflict, but not after another error", async () => {
  const patch = vi.spyOn(api, "patch").mockRejectedValueOnce(new TriremeError("Conflict", "modified"));
  await markMove(claim, "copying", async () => {});
  patch.mockRejectedValueOnce(new TriremeError("Forbidden", "forbidden"));
  await expect(markMove(claim, null, async () => {})).rejects.toThrow("forbidden");
  expect(steps).toEqual([{ [MOVE_STATE]: "copying" }]);
});

it("starts no copy after a failure, and throws once the running ones have ended", async () => {
  const copy = async (item: number): Promise<void> => {
    if (item === 1) throw new Error("first");
    await new Promise(setImmediate);
    steps.push(item);
  };
  await expect(copyEach([1, 2, 3, 4, 5], copy)).rejects.toThrow("first");
  expect(steps).toEqual([2, 3, 4]);
});

function copyFrom(backup: string): Promise<void> {
  const snapshots = [
    { id: "b2", at: 2000 },
    { id: "a1", at: 1000 },
  ];
  stored.status = { data: { snapshots } };
  vi.mocked(findVolume).mockResolvedValue({ namespace: "shop", objects: [] } as never);
  vi.mocked(download).mockImplementation((_client, _ref, path, to) => step(`${path} to ${to}`));
  return copyFromBackup(claim as never, { backup, service: "data", path: "rows", destination: "here" });
}

it.each([
  ["latest", "b2"],
  ["a1", "a1"],
])("copies from the backup %s through a temporary claim, and never mounts the original", async (backup, ref) => {
  users = [user("db")];
  await copyFrom(backup);
  const name = expect.stringMatching(/^tri-backup-\w{8}\.data$/);
  const ownerReferences = [{ kind: "Pod", uid: "pod", controller: true }];
  expect(steps).toMatchObject([
    { metadata: { name, ownerReferences }, spec: { accessModes: ["ReadWriteOnce"] } },
    { source: "snapshot", ref, ifEmpty: true },
    "Done",
    "/volume/rows to here",
  ]);
  expect(submitRequest).toHaveBeenCalledWith(expect.objectContaining({ name }), expect.anything());
  const reader = { spec: { volumes: [{ persistentVolumeClaim: { claimName: name } }] } };
  expect(startedPods()).toMatchObject([{ spec: { volumes: [{ emptyDir: {} }] } }, reader, reader]);
  expect(JSON.stringify(startedPods()[1]!.spec.affinity)).toContain('"n2"');
});

it("creates nothing for a backup that does not exist", async () => {
  await expect(copyFrom("typo")).rejects.toThrow('volume data has no backup "typo"');
  expect(steps).toEqual([]);
});
