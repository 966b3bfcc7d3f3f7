import { type Visit, gradeOf, keyOfSite } from "@trireme/health";
import { expect, it } from "vitest";
import { hasFailed } from "./sites.ts";

const site = { service: "web", port: 80, host: "shop.test", path: "/" };

it.each([
  [200, "routed", false],
  [404, "routed", false],
  [404, "declared", true],
  [500, "published", true],
  [0, "routed", true],
  [0, "published", false],
])("judges the status %i of a %s site", (status, kind, expected) => {
  const visit = { site, status, grade: gradeOf(status), isDeclared: kind === "declared" } as Visit;
  expect(hasFailed(visit, new Set(kind === "routed" ? [keyOfSite(site)] : []))).toBe(expected);
});
