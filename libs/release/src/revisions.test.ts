import { expect, it } from "vitest";
import { type Revision, hasReturned, previousRevision, withoutExpired } from "./revisions.ts";

function history(...entries: string[]): Revision[] {
  return entries.map((text, i) => {
    const [web, outcome, author] = text.split(" ");
    return {
      revision: i + 1,
      outcome,
      author,
      digest: web,
      version: { objects: [], pins: { web } },
    } as unknown as Revision;
  });
}

it.each([
  ["a failed revision, and one that equals the latest", ["a good", "b good", "c failed", "b good"], 1],
  ["nothing after a failure", ["a good", "b good", "c failed"], 2],
  ["a revision without an outcome", ["a good", "b", "c good"], 1],
  ["one that was superseded, even without a good one", ["a none ann", "b good"], undefined],
])("a rollback skips %s", (_, entries, revision) => {
  expect(previousRevision(history(...entries))?.revision).toBe(revision);
});

it.each([
  ["a new version", ["a good", "b good"], false],
  ["the same version again", ["a good", "b good", "b good"], false],
  ["an automatic rollback", ["a good", "b good", "c failed", "b good"], true],
  ["a failed rollback", ["a good", "b good", "a failed"], true],
  ["a failed version that stays", ["a good", "b failed", "a failed", "b failed"], false],
])("recognizes a return to a good version: %s", (_, entries, expected) => {
  expect(hasReturned(history(...entries))).toBe(expected);
});

it("keeps ten revisions and the last good one", () => {
  const kept = withoutExpired(history("a good", "b good", ...Array<string>(11).fill("c failed")));
  expect(kept.map(({ revision }) => revision)).toEqual([2, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13]);
});

it.each([
  ["goes further back", "good", 1],
  ["repeats one that has failed", "failed", 2],
  ["repeats one that is under way", undefined, 2],
])("a second rollback %s", (_, outcome, revision) => {
  const earlier = history("a good", "b good", "c good", "d rejected");
  expect(previousRevision([...earlier, { ...earlier[1]!, outcome } as Revision])?.revision).toBe(revision);
});

it("keeps the highest number through any number of rollbacks", () => {
  const [first, second] = history("a good", "b rejected");
  expect(withoutExpired([second!, ...Array<Revision>(10).fill(first!)])).toContain(second);
});
