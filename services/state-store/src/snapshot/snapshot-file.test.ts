import { mkdtempSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { shortenWrites } from "../../testing/short-writes.ts";
import { SnapshotReceiver, readSnapshotFile, writeSnapshotFile } from "./snapshot-file.ts";

const conf = { voters: [9n], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
const META = { index: 3, term: 1, conf };

let dir: string;
beforeEach(() => {
  dir = mkdtempSync(path.join(tmpdir(), "snapshot-"));
});
afterEach(() => rmSync(dir, { recursive: true }));

const write = (...frames: Buffer[]) => writeSnapshotFile(dir, META, () => frames.shift());

it("completes short writes", async () => {
  await shortenWrites();
  const { file, bytes } = await write(Buffer.from("content"));
  expect(statSync(file).size).toBe(bytes);
  expect(await readSnapshotFile(file, () => {})).toEqual(META);
});

it("completes short writes of a received snapshot", async () => {
  const { file } = await write(Buffer.from("content"));
  const sent = readFileSync(file);
  rmSync(file);
  await shortenWrites();
  const receiver = await SnapshotReceiver.create(dir, "received", () => {});
  await receiver.push(sent);
  await receiver.finish();
  expect(readFileSync(file)).toEqual(sent);
});

it("leaves no file after a failure", async () => {
  const fail = (): never => {
    throw new Error("planted");
  };
  await expect(writeSnapshotFile(dir, META, fail)).rejects.toThrow("planted");
  expect(readdirSync(dir)).toEqual([]);
});

it("rejects a file with a changed frame", async () => {
  const { file } = await write(Buffer.from("content"));
  writeFileSync(file, readFileSync(file, "latin1").replace("content", "Content"), "latin1");
  await expect(readSnapshotFile(file, () => {})).rejects.toThrow("snapshot hash mismatch");
});
