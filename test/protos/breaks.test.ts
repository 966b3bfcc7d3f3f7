import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../runner/files.ts";
import { INTENDED, compareBreaks } from "./breaks.ts";

it("the changelog names each intended break in its newest entry", () => {
  const [, newest] = readFileSync(join(ROOT, "CHANGELOG.md"), "utf8").split("\n## ");
  expect(Object.keys(INTENDED).filter((name) => !newest!.includes(`\`${name}\``))).toEqual([]);
});

it("reports a break that is not listed, and a listed one that does not exist", () => {
  const finding = { type: "MESSAGE_NO_DELETE", message: 'Previously present message "Vote" was deleted from file.' };
  expect(compareBreaks([finding], ["MESSAGE_NO_DELETE Vote"])).toEqual([]);
  expect(compareBreaks([finding], ["MESSAGE_NO_DELETE Other"])).toEqual([
    `${finding.message} Add "MESSAGE_NO_DELETE Vote".`,
    'No such break. Remove "MESSAGE_NO_DELETE Other".',
  ]);
});
