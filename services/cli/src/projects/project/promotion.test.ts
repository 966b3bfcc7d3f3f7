import { expect, it } from "vitest";
import { testedImages } from "./promotion.ts";

const PINS = {
  web: { image: "staging-web", reference: "staging.trireme.local/web:1-sha256.0123456789ab", architectures: [] },
  db: { image: "postgres:17", reference: `postgres:17@sha256:${"a".repeat(64)}`, architectures: [] },
};

function promote({ spec = {}, status = {}, revision = {}, services = {} }) {
  const latest = { digest: "d", outcome: "good", commit: "old", version: { pins: PINS }, ...revision };
  const conditions = [{ type: "Finished", status: "True" }];
  const project = {
    metadata: { generation: 2 },
    spec: { cause: "apply", commit: "new", ...spec },
    status: { observedGeneration: 2, phase: "Succeeded", conditions, revisions: [latest], ...status },
  };
  const named = Object.entries({ web: "shop-web", db: "postgres:17", ...services });
  const target = { builds: [{ image: "shop-web" }], images: named.map(([service, image]) => ({ service, image })) };
  return testedImages("staging", { project, revisions: [latest] } as never, target as never, { commit: "new" });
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
