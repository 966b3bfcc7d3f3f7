import { ROLLBACK_ON_ERRORS } from "@trireme/api";
import { VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { objectOf } from "../testing/projects.ts";
import {
  type Revision,
  dataRollbackCommand,
  defaultRollback,
  describeCommit,
  hasOlderData,
  hasReturned,
  previousRevision,
  unrestored,
  withoutExpired,
} from "./revisions.ts";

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

/** Returns a history such as `1 2b 1r`: `b` has taken a backup, `r` is a rollback, and `d` has restored the data. */
const logOf = (text: string) =>
  text.split(" ").map((one) => ({
    revision: Number.parseInt(one),
    backup: one.includes("b") ? "backup" : undefined,
    rollback: one.includes("r"),
    restored: one.includes("d"),
  })) as Revision[];

it.each([
  ["1 2 1rd", true],
  ["1 2 1r", false],
  ["1 2 1rd 3", false],
  ["1 1rd 2", false],
  ["1 2 3 1rd", true],
])("after the history %s, the data is older than revision 2: %s", (text, expected) => {
  expect(hasOlderData(logOf(text), 2)).toBe(expected);
});

it.each([
  ["1 2b", true],
  ["1 2 3b", false],
  ["1 2b 1r 3", false],
  ["1 2b 1r 2r", true],
  ["1 2 1r 2rb", true],
])("after the history %s, a backup has the data of revision 1: %s", (text, expected) => {
  const project = { metadata: { name: "shop" }, spec: {}, status: { revisions: logOf(text) } };
  expect(dataRollbackCommand(project, 1)).toBe(expected ? "tri rollback --data shop --to-revision 1" : undefined);
});

it.each([
  ["true", 1],
  ["false", 2],
])("skips a revision that has failed requests only if rollback_on_errors is true: %s", (value, revision) => {
  const [first, second, third] = history("a good", "b good", "c good");
  const objects = [
    objectOf("Secret", "a"),
    objectOf("Service", "a", {}, { annotations: { [ROLLBACK_ON_ERRORS]: value } }),
  ];
  const latest = { ...third!, version: { ...third!.version, objects } };
  expect(defaultRollback([first!, { ...second!, failedRequests: true }, latest])?.revision).toBe(revision);
});

it.each([
  [{ commit: "1a2b3c4d5", commitSubject: "Fix", branch: "main" }, "Fix (1a2b3c4 on main)"],
  [{ commit: "1a2b3c4d5" }, "1a2b3c4"],
  [{ branch: "main" }, ""],
])("describes the commit %j", (commit, text) => expect(describeCommit(commit)).toBe(text));

it("names up to ten mounts that a rollback leaves as they are", () => {
  const textFor = (...paths: string[]): string => {
    const claims = paths.map((path) =>
      objectOf("Claim", "a", {}, { annotations: { [VOLUME_ANNOTATIONS.folder]: path } }),
    );
    return unrestored({ name: "shop", objects: [objectOf("Secret", "a"), ...claims], inactive: [] });
  };
  expect(textFor()).toBe("volumes keep their content");
  expect(textFor(..."abcdefghij".split(""))).toMatch(/mounts of the machine: a, .*, j$/);
  expect(textFor(..."abcdefghijk".split(""))).toMatch(/, j, and more$/);
  expect(textFor(`/${"a".repeat(200)}`)).toMatch(/: a{200}$/);
});
