import { expect, it } from "vitest";
import { certificateFindings, hostCertificates } from "./certificates.ts";
import type { Context, ServedHost } from "./facts.ts";

const DAY_MS = 86_400_000;
const certificate = { fromMs: 0, toMs: 90 * DAY_MS, coversHost: true };

it.each<[string, number, Partial<ServedHost>, number]>([
  ["Valid", 75, { certificate }, 0],
  ["Expiring", 77, { certificate }, 1],
  ["Expired", 91, { certificate }, 1],
  ["Expiring", 77, { certificate, sharedName: "*.test" }, 0],
  ["Invalid", 1, { certificate: { ...certificate, coversHost: false } }, 1],
  ["Invalid", 1, { certificate: { ...certificate, fromMs: 2 * DAY_MS } }, 1],
  ["Invalid", 1, {}, 0],
  ["Pending", 1, { hasSecret: false, isOrdered: true }, 0],
  ["None", 1, { hasSecret: false }, 0],
])("is %s on day %i with %j, with %i alerts", (state, day, served, alerts) => {
  const host = { host: "a.test", secret: "s", hasSecret: true, isAutomatic: false, isOrdered: false, ...served };
  const context = { now: day * DAY_MS, certificates: [], servedHosts: [host] } as unknown as Context;
  expect(hostCertificates(context)).toMatchObject([{ state }]);
  expect(certificateFindings(context)).toHaveLength(alerts);
});
