import type { Pod } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { limitedEmptyDirs } from "./size-limits.ts";

describe("emptyDirs that are measured", () => {
  const pod = (phase: string): Pod => ({
    metadata: { name: "p" },
    spec: {
      containers: [],
      volumes: [
        { name: "disk", emptyDir: { sizeLimit: "8Mi" } },
        { name: "memory", emptyDir: { medium: "Memory", sizeLimit: "8Mi" } },
        { name: "unlimited", emptyDir: {} },
        { name: "zero", emptyDir: { sizeLimit: "0" } },
      ],
    },
    status: { phase },
  });

  it("are on disk and have a limit", () => {
    expect(limitedEmptyDirs(pod("Running"))).toEqual([{ name: "disk", limit: "8Mi" }]);
  });

  it("do not belong to a pod that has ended", () => {
    expect(limitedEmptyDirs(pod("Failed"))).toEqual([]);
  });
});
