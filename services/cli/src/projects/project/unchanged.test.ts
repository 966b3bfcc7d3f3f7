import type { ApiClient } from "@trireme/client";
import type { Plan } from "@trireme/release";
import { expect, it } from "vitest";
import { outageWarnings } from "./unchanged.ts";

function warningsFor(state: string, changes: object[] = [], alerts: object[] = []): Promise<string[]> {
  const application = { name: "shop", state, since: "2026-01-01T00:00:00Z", reason: "web responds with HTTP 500" };
  const items = [{ metadata: { name: "shop" }, applications: [application], alerts }];
  const plan = { changes, version: { name: "shop" } } as unknown as Plan;
  return outageWarnings({ resource: () => ({ list: async () => ({ items }) }) } as unknown as ApiClient, plan);
}

it("warns if an unchanged project is down", async () => {
  expect(await warningsFor("Down")).toEqual([expect.stringMatching(/^warning: shop is down .*HTTP 500/)]);
  expect(await warningsFor("Down", [{ result: "configured" }])).toEqual([]);
  expect(await warningsFor("Healthy")).toEqual([]);
});

it("warns of a second server on a database, and of no other alert", async () => {
  const alerts = ["backup/data", "second-server/db/data"].map((id) => ({ id, summary: id, severity: "", since: "" }));
  expect(await warningsFor("Degraded", [], alerts)).toEqual([expect.stringMatching(/^warning: second-server/)]);
});
