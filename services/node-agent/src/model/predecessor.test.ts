import { expect, it } from "vitest";
import { hasPredecessor } from "./predecessor.ts";

it("a pod with a claim waits only for an earlier pod of its name", () => {
  const metadata = { namespace: "a", name: "db-0", uid: "new" };
  const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
  const waits = (other: object, spec: object = { volumes }): boolean =>
    hasPredecessor({ metadata, spec: { containers: [], ...spec } }, [{ ...metadata, uid: "old", ...other }]);
  expect(waits({})).toBe(true);
  expect([waits({}, {}), waits({ uid: "new" }), waits({ name: "db-1" }), waits({ namespace: "b" })]).not.toContain(
    true,
  );
});
