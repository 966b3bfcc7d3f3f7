import { BACKED_UP_CONDITION, SETTINGS_CONFIGMAP } from "@trireme/extensions";
import { expect, it } from "vitest";
import { backUpClaims } from "./backup.ts";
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
