import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Pod } from "@trireme/api";
import { expect, it, onTestFinished, vi } from "vitest";
import { PodUsage, type PodUsageOptions } from "./pod-usage.ts";
import { exceededStorage } from "./storage-limit.ts";
import { victimOf } from "./victim.ts";

it("a pod whose files cannot be measured is evicted first under pressure, but not for its limit", async () => {
  const sizeOf = vi.fn().mockResolvedValueOnce(1000).mockRejectedValueOnce(new Error("timeout"));
  const containers = [{ name: "c", resources: { limits: { "ephemeral-storage": "1Gi" } } }];
  const pods = ["small", "huge"].map((name): Pod => ({ metadata: { name, uid: name }, spec: { containers } }));
  const warn = vi.fn();
  const usage = new PodUsage({
    cri: { listContainerStats: () => [] },
    index: {
      get: vi.fn(),
      relist: vi.fn(),
      running: () => pods.map(({ metadata }) => ({ pod: metadata, container: {} })),
    },
    host: { logDirectory: () => import.meta.dirname },
    volumeRoot: import.meta.dirname,
    sizeOf,
    log: { warn },
  } as unknown as PodUsageOptions);
  const uses = await usage.measure("nodefs.available", pods);
  expect(victimOf({ signal: "nodefs.available", available: 0, threshold: 1 }, uses)?.pod.metadata.name).toBe("huge");
  expect(uses.map(exceededStorage)).toEqual([undefined, undefined]);
  expect(warn).toHaveBeenCalledOnce();
});

it("counts the files that the agent and the runtime mount into a pod, which the pod can write", async () => {
  const volumeRoot = mkdtempSync(join(tmpdir(), "usage-"));
  onTestFinished(() => rmSync(volumeRoot, { recursive: true }));
  const folders = ["a/files", "sandboxes/s", "containers/c"].map((folder) => join(volumeRoot, folder));
  for (const folder of folders) mkdirSync(folder, { recursive: true });
  const get = () => ({ sandboxes: [{ id: "s" }], containers: [{ id: "c" }] });
  const pod: Pod = { metadata: { name: "a", uid: "a" }, spec: { containers: [] } };
  const usage = new PodUsage({
    cri: { listContainerStats: () => [] },
    index: { get, relist: vi.fn(), running: () => [{ pod: pod.metadata, container: {} }] },
    host: { logDirectory: () => join(volumeRoot, "logs") },
    volumeRoot,
    runtimeRoot: volumeRoot,
    sizeOf: (paths: string[]) => 1000 * folders.filter((folder) => paths.includes(folder)).length,
  } as unknown as PodUsageOptions);
  expect(await usage.measure("nodefs.available", [pod])).toMatchObject([{ used: 3000 }]);
});
