import { ROLLBACK_ON_ERRORS } from "@trireme/api";
import { expect, it, vi } from "vitest";
import { readHistory } from "./history.ts";
import { readTestedImages, testedImages } from "./promotion.ts";

vi.mock("./history.ts");

const PINS = {
  web: { image: "staging-web", reference: "staging.trireme.local/web:1-sha256.0123456789ab", architectures: [] },
  db: { image: "postgres:17", reference: `postgres:17@sha256:${"a".repeat(64)}`, architectures: [] },
};

function staging({ spec = {}, status = {}, revision = {}, services = {} }) {
  const latest = { digest: "d", outcome: "good", commit: "old", version: { pins: PINS }, ...revision };
  const conditions = [{ type: "Finished", status: "True" }];
  const project = {
    metadata: { generation: 2 },
    spec: { cause: "apply", commit: "new", ...spec },
    status: { observedGeneration: 2, phase: "Succeeded", conditions, revisions: [latest], ...status },
  };
  const named = Object.entries({ web: "shop-web", db: "postgres:17", ...services });
  const target = { builds: [{ image: "shop-web" }], images: named.map(([service, image]) => ({ service, image })) };
  return { record: { project, revisions: [latest] } as never, target: target as never };
}

function promote(changes: Parameters<typeof staging>[0]) {
  const { record, target } = staging(changes);
  return testedImages("staging", record, target, { commit: "new" });
}

it("returns the built and the pulled digests, also for a commit that has changed nothing", () => {
  expect(Object.fromEntries(promote({}))).toEqual({ "shop-web": PINS.web.reference, "postgres:17": PINS.db.reference });
});

it.each([
  [{ status: { revisions: [{ digest: "unreadable" }] } }, "no release"],
  [{ status: { observedGeneration: 1 } }, "has not succeeded"],
  [{ status: { phase: "Failed" } }, "has not succeeded"],
  [{ revision: { outcome: "failed" } }, "has not succeeded"],
  [{ spec: { commit: "newer" } }, "the commit newer"],
  [{ spec: { cause: "rollback" } }, "the commit old"],
  [{ spec: { skipServices: ["web"] } }, "lacks the service web"],
  [{ services: { cache: "redis" } }, "lacks the service cache"],
  [{ services: { db: "postgres:16" } }, "postgres:17, not postgres:16"],
  [{ services: { db: "shop-web" } }, "postgres:17, not shop-web"],
])("refuses %j", (changes, reason) => {
  expect(() => promote(changes)).toThrow(reason);
});

it("only warns of failed requests, unless the project rolls back on them", async () => {
  const since = "2026-01-01T00:00:00Z";
  const alert = { id: "r", type: "ReleaseFailed", severity: "Warning", since, summary: "it fails requests" };
  const report = { metadata: { name: "staging" }, alerts: [alert], probation: { alert } };
  const client = { resource: () => ({ list: async () => ({ items: [report] }) }) };
  const read = (annotations: object) => {
    const { record, target } = staging({
      revision: { version: { pins: PINS, objects: [{ metadata: { annotations } }] } },
    });
    vi.mocked(readHistory).mockResolvedValue(record);
    return readTestedImages(client as never, "staging", target, { commit: "new" });
  };
  const write = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  expect((await read({})).size).toBe(2);
  expect(write.mock.calls).toEqual([[expect.stringContaining("warning: it fails requests")]]);
  write.mockRestore();
  await expect(read({ [ROLLBACK_ON_ERRORS]: "true" })).rejects.toThrow("cannot use the images of staging");
});
