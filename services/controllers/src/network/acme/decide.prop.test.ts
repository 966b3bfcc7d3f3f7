import { ACME_ISSUED, type Secret } from "@trireme/api";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { dueAt } from "./decide.ts";

const hostLists = fc.subarray(["a.example", "b.example", "c.example"], { minLength: 1 });
const secretOf = (annotations: Record<string, string>): Secret => ({ metadata: { name: "s", annotations } });

it("never replaces a user's Secret, renews before expiry, and does not reorder a new certificate", async () => {
  const property = fc.property(
    hostLists,
    hostLists,
    fc.nat(),
    fc.integer({ min: 1 }),
    (hosts, covered, fromMs, lifetimeMs) => {
      const wanted = { namespace: "n", secret: "s", hosts };
      const present = { hosts: new Set(covered), fromMs, toMs: fromMs + lifetimeMs };
      const issued = secretOf({ [ACME_ISSUED]: "ca" });
      expect(dueAt(wanted, secretOf({}), present, "ca")).toBeUndefined();
      expect(dueAt(wanted, issued, present, "ca")).toBeLessThan(
        hosts.every((host) => covered.includes(host)) ? present.toMs : 1,
      );
      expect(dueAt(wanted, issued, { ...present, hosts: new Set(hosts) }, "ca")).toBeGreaterThan(
        fromMs + lifetimeMs / 2,
      );
    },
  );
  await fc.assert(property);
});
