import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { lastRelease } from "../last-release.ts";
import { ROOT } from "../runner/files.ts";
import { INTENDED, compareBreaks } from "./breaks.ts";

it("the changelog names each intended break above the last release", () => {
  const [newer] = readFileSync(join(ROOT, "CHANGELOG.md"), "utf8").split(`\n## ${lastRelease().version}`);
  expect(Object.keys(INTENDED).filter((name) => !newer!.includes(`\`${name}\``))).toEqual([]);
});

it("reports a break that is not listed, and a listed one that does not exist", () => {
  const finding = { type: "MESSAGE_NO_DELETE", message: 'Previously present message "Vote" was deleted from file.' };
  expect(compareBreaks([finding], ["MESSAGE_NO_DELETE Vote"])).toEqual([]);
  expect(compareBreaks([finding], ["MESSAGE_NO_DELETE Other"])).toEqual([
    `${finding.message} Add "MESSAGE_NO_DELETE Vote".`,
    'No such break. Remove "MESSAGE_NO_DELETE Other".',
  ]);
});
