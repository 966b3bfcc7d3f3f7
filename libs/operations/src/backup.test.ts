import { reasonOf } from "@trireme/base";
import { BACKED_UP_CONDITION, BACKUP_REQUEST, SETTINGS_CONFIGMAP, backupTask } from "@trireme/extensions";
import { expect, it } from "vitest";
import { backUpClaims, backupsDisabled, requestBackup } from "./backup.ts";
import type { Api } from "./port.ts";

it("backs up each claim that the backup of the first has not included", async () => {
  const requested: string[] = [];
  const snapshots = new Map<string, string>();
  const resource = ({ resource: kind }: { resource: string }) => ({
    async get(name: string) {
      if (name === SETTINGS_CONFIGMAP.name) return { data: { "backup.peers": "on" } };
      const conditions = [{ type: BACKED_UP_CONDITION, message: snapshots.get(name) }];
      return { metadata: { name }, spec: { volumeName: name, csi: {} }, status: { conditions } };
    },
    list: async () => ({
      items: kind === "events" ? requested.map((name) => ({ metadata: { name }, reason: "VolumeBackedUp" })) : [],
    }),
    async patch(name: string) {
      const second = requested.push(name);
      for (const one of name === "data" ? ["data", "wal"] : [name])
        snapshots.set(one, `s@2026-11-22T10:00:0${second}Z`);
    },
  });
  await backUpClaims({ resource } as unknown as Api, "shop", ["data", "wal", "uploads"], () => {});
  expect(requested).toEqual(["data", "uploads"]);
});

/** The agent reports a failure for the task that `actionOf` returns, and then completes the request. */
function backUpAfterFailure(actionOf: (request: string) => string | undefined, reason = "VolumeBackupFailed") {
  const events: object[] = [];
  const resource = () => ({
    async get(name: string) {
      if (name === SETTINGS_CONFIGMAP.name) return { data: { "backup.peers": "on" } };
      const conditions = events.length > 0 ? [{ type: BACKED_UP_CONDITION, message: "s@2026-11-22T10:00:00Z" }] : [];
      return { metadata: { name }, spec: { volumeName: name, csi: {} }, status: { conditions } };
    },
    list: async () => ({ items: [...events] }),
    async patch(_: string, { body }: { body: { metadata: { annotations: Record<string, string> } } }) {
      const request = body.metadata.annotations[BACKUP_REQUEST]!;
      events.push(
        { metadata: { name: "failed" }, reason, action: actionOf(request), message: "the cause" },
        { metadata: { name: "saved" }, reason: "VolumeBackedUp", action: backupTask(request) },
      );
    },
  });
  return requestBackup({ resource } as unknown as Api, "shop", "data", () => {});
}

it.each(["earlier", ""])("ignores the failure of an attempt for another request: %j", async (request) => {
  await expect(backUpAfterFailure(() => backupTask(request))).resolves.toBeUndefined();
});

it("fails with an attempt for its request, and with one of an agent that names no request", async () => {
  await expect(backUpAfterFailure(backupTask)).rejects.toThrow("the cause");
  await expect(backUpAfterFailure(() => undefined)).rejects.toThrow("the cause");
  await expect(backUpAfterFailure(backupTask, "BackupsDisabled")).rejects.toEqual(backupsDisabled());
  expect(await backUpAfterFailure(backupTask, "VolumeCopyFailed").catch(reasonOf)).toBe("SecondCopyFailed");
});
