import { expect, it } from "vitest";
import { describeDownloads } from "./pull-progress.ts";

const MIB = 1024 * 1024;

it("names no total while the size of a layer is unknown", () => {
  const downloads = [
    { offset: MIB, total: 2 * MIB },
    { offset: 3 * MIB, total: 0 },
  ];
  expect(describeDownloads(downloads as never)).toBe("downloaded 4.0 MiB of the layers in progress");
});
