import { PROJECTBACKUPS, formatTime } from "@trireme/api";
import { describe, expect, it } from "vitest";
import type { Api } from "./port.ts";
import { cancelRestore, readRestorePlan } from "./restore.ts";

function cancelledIn(step: string): Promise<string | undefined> {
  const get = async () => ({ metadata: { name: "r" }, status: { phase: "Failed", reason: "Cancelled", step } });
  return cancelRestore({ resource: () => ({ get }) } as unknown as Api, "shop", "r");
}

it("says that a cancelled restore has stopped services", async () => {
  expect(await cancelledIn("Preparing")).toBe("the restore is cancelled, and no data has changed");
  expect(await cancelledIn("Stopping")).toContain("the services that it has stopped start again");
});

describe("a backup that is dated in the future", () => {
  /** Plans a restore of backups that are these many hours ahead of the clock. */
  function planOf(hours: number[], wanted = {}) {
    const start = Math.floor(Date.now() / 1000) * 1000;
    const snapshots = hours.map((hour) => ({ id: `s${hour}`, at: start + hour * 3600_000 }));
    const claims = [{ metadata: { name: "db" }, status: { phase: "Bound", data: { snapshots } } }];
    const backups = snapshots.map(({ at }, i) => ({
      metadata: { name: `b${hours[i]}` },
      status: { phase: "Succeeded", time: formatTime(at) },
    }));
    const resource = (kind: unknown) => ({ list: async () => ({ items: kind === PROJECTBACKUPS ? backups : claims }) });
    return readRestorePlan({ resource } as unknown as Api, "shop", wanted);
  }

  it("is not taken for the newest, and neither is an earlier one", async () => {
    await expect(planOf([600, -1, -2])).rejects.toThrow(/b600 is dated in the future.* b-1 /);
    await expect(planOf([600, -1, -2], { volumes: ["db"] })).rejects.toThrow(/s600 is dated in the future.* s-1 /);
  });

  it("is restored by its ID, or if there is no other", async () => {
    for (const plan of [await planOf([600, -1], { backup: "b600" }), await planOf([600])])
      expect(plan.consequence).toContain("with backup b600, which is dated in the future.");
  });

  it("has an age if the clocks differ only by minutes", async () => {
    expect((await planOf([0.05, -1])).consequence).toContain("with backup b0.05, which is 0s old.");
  });
});
