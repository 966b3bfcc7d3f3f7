import { tmpdir } from "node:os";
import { silentLogger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import type { Kind } from "../model/room.ts";
import { DiskOwner, type Stock } from "./disk-owner.ts";

/** Returns a disk of 1000 bytes with a reserve of 100. Each stock has one item, which claims to have 100 bytes. */
function diskWith(free: number, kinds: readonly Kind[], change: Partial<Record<Kind, Partial<Stock>>> = {}) {
  const disk = { total: 1000, free, reserve: 100, lacksInodes: false, gain: 100, removed: [] as Kind[] };
  const stockOf = (kind: Kind): Stock => {
    const remove = async (): Promise<void> => {
      await new Promise((resolve) => setImmediate(resolve));
      disk.removed.push(kind);
      disk.free += disk.gain;
    };
    const list = async () => (disk.removed.includes(kind) ? [] : [{ kind, bytes: 100, remove }]);
    return { kind, folder: tmpdir, list, ...change[kind] };
  };
  const owner = new DiskOwner({ stocks: () => kinds.map(stockOf), readDisk: async () => disk, log: silentLogger });
  return { disk, owner };
}

const failure = (): Promise<never> => Promise.reject(new Error("the runtime is down"));

it("keeps the data of an undo if the images have freed too little for the restore to fit", async () => {
  const { disk, owner } = diskWith(100, ["ReplacedData", "SpareImage"]);
  disk.gain = 10;
  expect([await owner.makeRoom(tmpdir(), 200, "restore"), disk.removed]).toEqual([false, ["SpareImage"]]);
});

it.each<[string, Partial<Stock>]>([
  ["listed", { list: failure }],
  ["removed", { list: async () => [{ kind: "UnusedImage", bytes: 100, remove: failure }] }],
])("keeps the data of an undo if the images cannot be %s, except under pressure", async (_, UnusedImage) => {
  const { disk, owner } = diskWith(50, ["UnusedImage", "ReplacedData"], { UnusedImage });
  expect([await owner.makeRoom(tmpdir(), 10, "restore"), disk.removed]).toEqual([false, []]);
  expect([await owner.makeRoom(tmpdir(), 0, "pressure"), disk.removed]).toEqual([true, ["ReplacedData"]]);
});

it("deletes nothing on another disk", async () => {
  const { disk, owner } = diskWith(0, ["ReplacedData"], { ReplacedData: { folder: () => "/dev" } });
  expect([await owner.makeRoom(tmpdir(), 0, "pressure"), disk.removed]).toEqual([false, []]);
});

it("deletes once for concurrent requests", async () => {
  const { disk, owner } = diskWith(50, ["DeletedVolume", "ReplacedData"]);
  const results = await Promise.all([1, 2].map(() => owner.makeRoom(tmpdir(), 0, "pressure")));
  expect([results, disk.removed]).toEqual([[true, true], ["DeletedVolume"]]);
});

it("frees inodes only under pressure", async () => {
  const { disk, owner } = diskWith(900, ["Logs"]);
  disk.lacksInodes = true;
  expect([await owner.makeRoom(tmpdir(), 1, "restore"), disk.removed]).toEqual([true, []]);
  expect([await owner.makeRoom(tmpdir(), 0, "pressure"), disk.removed]).toEqual([false, ["Logs"]]);
});
