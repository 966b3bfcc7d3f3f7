import * as fc from "fast-check";
import { expect, it } from "vitest";
import { shareEqualParts } from "./share.ts";

it("shares the equal parts of two replicas", () => {
  const [a, b] = ["a", "b"].map((nodeName) => ({ spec: { nodeName, containers: [{ name: "web" }] } }));
  expect(shareEqualParts(b, a)).toBe(false);
  expect(b!.spec.containers).toBe(a!.spec.containers);
});

it("changes the JSON of neither value", async () => {
  const value = fc.anything({
    key: fc.constantFrom("a", "b", "0", "__proto__"),
    values: [fc.constantFrom(1, "1", null)],
    maxKeys: 2,
  });
  const text = value.map((one) => JSON.stringify(one));
  await fc.assert(
    fc.property(text, text, (a, b) => {
      const fresh = JSON.parse(a) as unknown;
      const like = JSON.parse(b) as unknown;
      expect(shareEqualParts(fresh, like)).toBe(a === b);
      expect([JSON.stringify(fresh), JSON.stringify(like)]).toEqual([a, b]);
    }),
    { numRuns: 2000, examples: [['[{"a":1,"b":1}]', '[{"b":1,"a":1}]']] },
  );
});
