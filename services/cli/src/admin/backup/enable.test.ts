import { SECRETS } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { clusterSettings } from "@trireme/contracts";
import { Repository } from "@trireme/machine";
import { expect, it, onTestFinished, vi } from "vitest";
import { checkPeers, configureRepository, scheduleOf } from "./enable.ts";

it.each([
  ["1m", "*/1 * * * *"],
  ["60m", "0 */1 * * *"],
  ["6h", "0 */6 * * *"],
  ["24h", "0 0 * * *"],
])("--every %s is the schedule %s", (every, schedule) => {
  expect(clusterSettings({ "backup.schedule": scheduleOf({ every })! })["backup.schedule"]).toBe(schedule);
});

it.each(["30s", "0m", "7m", "90m", "48h"])("--every %s is refused", (every) => {
  expect(() => scheduleOf({ every })).toThrow("does not divide");
});

it("a schedule that never starts is refused", () => {
  expect(() => scheduleOf({ schedule: "0 0 31 2 *" })).toThrow("never starts");
  for (const schedule of ["none", "0 0 29 2 *"]) expect(scheduleOf({ schedule })).toBe(schedule);
});

it("the repository in use is not created again, but another one is", async () => {
  vi.spyOn(Repository.prototype, "exists").mockResolvedValue(false);
  const create = vi.spyOn(Repository.prototype, "create").mockResolvedValue();
  onTestFinished(() => void vi.restoreAllMocks());
  const patch = vi.fn<() => void>();
  const settings = { metadata: {}, data: { "backup.repository": "/mnt/backups" } };
  const secret = { data: { RESTIC_PASSWORD: "c2VjcmV0" } };
  const client = {
    raw: async () => ({ status: 200, headers: {}, body: Buffer.from("{}") }),
    resource: (kind: unknown) => ({ patch, get: async () => (kind === SECRETS ? secret : settings) }),
  } as unknown as ApiClient;
  await expect(configureRepository(client, "/mnt/backups", {})).rejects.toThrow("is missing");
  expect([create.mock.calls, patch.mock.calls]).toEqual([[], []]);
  expect(await configureRepository(client, "/mnt/other", {})).toEqual({ isCreated: true });
  expect(create).toHaveBeenCalledOnce();
});

it("copies between machines need two nodes", () => {
  const node = (name: string) => ({ metadata: { name } });
  expect(() => checkPeers([node("a")])).toThrow("need a second node");
  checkPeers([node("a"), node("b")]);
});
