import { expect, it } from "vitest";
import { untrustedSnapshots } from "./runtime-repair.ts";

it("discards an unconfirmed layer and all above it, from the top, however many an image has", () => {
  const names = Array.from({ length: 10_000 }, (_, at) => `layer-${at}`);
  const layers = names.map((name, at) => {
    const labels: Record<string, string> = at === 2 ? {} : { "trireme.io/synced": "true" };
    return { name, parent: names[at - 1] ?? "", isLayer: true, labels };
  });
  expect(untrustedSnapshots(layers)).toEqual(names.slice(2).toReversed());
});
