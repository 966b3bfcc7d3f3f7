import { evictionThresholds } from "@trireme/contracts";
import { expect, it } from "vitest";
import { type Purpose, requireRoom } from "./disk-room.ts";

const MIB = 2 ** 20;

function write(mebibytes: number, purpose: Purpose): void {
  const disk = { total: 2000 * MIB, free: 500 * MIB };
  const thresholds = evictionThresholds("memory.available<100Mi,nodefs.available<10%");
  requireRoom({ node: "a", disk, thresholds, bytes: mebibytes * MIB, purpose });
}

it("refuses an image that would put the node under disk pressure", () => {
  expect(() => write(300, "stock")).not.toThrow();
  expect(() => write(301, "stock")).toThrow('node "a": it needs 301 MiB, 500 MiB are free, and 200 MiB are reserved');
});

it("lets the image of a pod take most of the reserve", () => {
  expect(() => write(460, "pod")).not.toThrow();
  expect(() => write(461, "pod")).toThrow("does not fit");
});
