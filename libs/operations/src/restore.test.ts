import { expect, it } from "vitest";
import type { Api } from "./port.ts";
import { cancelRestore } from "./restore.ts";

function cancelledIn(step: string): Promise<string | undefined> {
  const get = async () => ({ metadata: { name: "r" }, status: { phase: "Failed", reason: "Cancelled", step } });
  return cancelRestore({ resource: () => ({ get }) } as unknown as Api, "shop", "r");
}

it("says that a cancelled restore has stopped services", async () => {
  expect(await cancelledIn("Preparing")).toBe("the restore is cancelled, and no data has changed");
  expect(await cancelledIn("Stopping")).toContain("the services that it has stopped start again");
});
