import type { Project } from "@trireme/api";
import { expect, it } from "vitest";
import { type Revision, previousRevision, repeatedRestore, withoutExpired } from "./revisions.ts";

function history(...entries: string[]): Revision[] {
  return entries.map((text, i) => {
    const [web, outcome, author] = text.split(" ");
    return {
      revision: i + 1,
      outcome,
      author,
      digest: web,
      version: { objects: [], images: { web } },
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
  ["a release without data", undefined, "False", false, false],
  ["a running one, even with a revision", { name: "r" }, "False", true, true],
  ["a finished one, without a revision", { name: "r" }, "True", false, true],
  ["a finished one, with a revision", { name: "r" }, "True", true, false],
])("a rollback with data after %s", (_, restore, status, namesRevision, isRefused) => {
  const conditions = [{ type: "Finished", status }];
  const project = { metadata: { name: "shop" }, spec: { restore }, status: { conditions } } as Project;
  expect(repeatedRestore(project, namesRevision) !== undefined).toBe(isRefused);
});

it("keeps ten revisions and the last good one", () => {
  const kept = withoutExpired(history("a good", "b good", ...Array<string>(11).fill("c failed")));
  expect(kept.map(({ revision }) => revision)).toEqual([2, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13]);
});
