import { TriremeError } from "@trireme/base";
import { type Machine, type Programs, restartOutdated, waitReady } from "@trireme/machine";
import { beforeEach, expect, it, vi } from "vitest";
import { createProgress } from "../../shared/progress.ts";
import { loadImages } from "../../shared/host/images.ts";
import { finishStart } from "./run.ts";
import { applySettings } from "./settings.ts";
import { upgradeHost } from "../../shared/host/upgrade-host.ts";

vi.mock("@trireme/machine", async (original) => ({
  ...(await original<object>()),
  readHostFile: () => ({ phase: "joined" }),
  readLivePid: () => ({ pid: process.ppid }),
  readSupervisorSpec: vi.fn(),
  restartOutdated: vi.fn(),
  waitReady: vi.fn(),
}));
vi.mock("../../shared/host/images.ts", () => ({
  hasBuiltinImages: () => true,
  builtinImages: vi.fn(),
  loadImages: vi.fn(),
}));
vi.mock("./settings.ts", () => ({ applySettings: vi.fn() }));
beforeEach(() => void vi.resetAllMocks());

const host = { role: "server", withNode: true } as Machine;
const start = (): Promise<void> => finishStart(host, {}, {} as Programs, createProgress());

it("fails if the images cannot be loaded", async () => {
  vi.mocked(loadImages).mockRejectedValue(new Error("disk full"));
  await expect(start()).rejects.toThrow("disk full");
});

it("applies the settings after a late quorum, and fails if they are rejected", async () => {
  vi.mocked(waitReady).mockRejectedValueOnce(new TriremeError("Timeout", "not ready"));
  vi.mocked(applySettings).mockRejectedValue(new Error("rejected"));
  await expect(start()).rejects.toThrow("rejected");
});

it("loads the images before an upgrade restarts processes", async () => {
  await upgradeHost(host);
  expect(loadImages).toHaveBeenCalledBefore(vi.mocked(restartOutdated));
});
