import { ManualClock } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { HEALTH_PROBE, PROBE_HEADER } from "@trireme/contracts";
import { expect, it } from "vitest";
import { READY, SERVICE, pod } from "../../../testing/project-fixture.ts";
import { checkSites } from "./check.ts";

it.each([
  ["answers under either host", 200, [400, 200], undefined],
  ["has server errors", 200, [500, 500], "web responds with HTTP 500 at / in the copy, but works in shop"],
  ["has the errors of its project", 500, [500, 500], undefined],
])("the site of a copy that %s", async (_, original, statuses, message) => {
  const clock = new ManualClock(0);
  const resource = ({ kind }: { kind: string }, namespace: string) => ({
    list: async () => ({ items: [SERVICE, pod("web", READY, {}, { namespace })].filter((one) => one.kind === kind) }),
  });
  const raw = async (_method: string, path: string, { headers }: { headers: Record<string, string> }) => {
    clock.advance(60_000);
    const status = path.includes("/shop/") ? original : statuses[Number(headers[PROBE_HEADER]!.startsWith("copy."))];
    return { status: 200, headers: {}, body: Buffer.from(String(status)) };
  };
  const context = { clock, client: { resource, raw } as unknown as ApiClient };
  expect((await checkSites(context, "shop", "copy", new AbortController().signal))?.message).toBe(message);
});

it("requests the page of the copy's older revision on both sides", async () => {
  const clock = new ManualClock(0);
  const podOf = (namespace: string) => {
    const { metadata, ...rest } = pod("web", READY, {}, { namespace });
    const annotations = namespace === "shop" ? { [HEALTH_PROBE]: "/health" } : {};
    return { ...rest, metadata: { ...metadata, annotations } };
  };
  const resource = ({ kind }: { kind: string }, namespace: string) => ({
    list: async () => ({ items: [SERVICE, podOf(namespace)].filter((one) => one.kind === kind) }),
  });
  const raw = async (_method: string, path: string) => {
    clock.advance(60_000);
    return { status: 200, headers: {}, body: Buffer.from(path.endsWith("/health") ? "200" : "404") };
  };
  const context = { clock, client: { resource, raw } as unknown as ApiClient };
  expect(await checkSites(context, "shop", "copy", new AbortController().signal)).toBeUndefined();
});
