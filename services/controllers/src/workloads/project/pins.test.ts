import { heldImageName } from "@trireme/contracts";
import type { Revision } from "@trireme/release";
import { expect, it } from "vitest";
import { pinChanges } from "./pins.ts";

const referenceOf = (revision: number): string => `app:1@sha256:${String(revision).repeat(64)}`;
const nameOf = (revision: number): string => heldImageName("shop", referenceOf(revision));

function entry(revision: number, outcome?: Revision["outcome"]): Revision {
  const pins = { app: { image: "app:1", reference: referenceOf(revision), architectures: [] } };
  return { revision, outcome, digest: String(revision), version: { pins } } as unknown as Revision;
}

/** Returns the changes to the images of the revisions 1 to 4, as in "1 spare". */
function changes(history: readonly Revision[], spare: readonly number[] = []): string[] {
  const listed = [1, 2, 3, 4].map((one) => ({ name: nameOf(one), digest: "", spare: spare.includes(one) }));
  return pinChanges("shop", listed, history).map(({ name, to }) => `${name.at(-1)} ${to}`);
}

it("holds the images of the running and the previous revision", () => {
  const history = [entry(2, "good"), entry(3, "good"), entry(4, "good")];
  expect(changes(history)).toEqual(["1 unused", "2 spare"]);
  expect(changes(history, [1, 2])).toEqual(["1 unused"]);
});

it("does not count a failed revision as the previous one", () => {
  expect(changes([entry(1, "good"), entry(2, "good"), entry(3, "failed"), entry(4)])).toEqual(["1 spare", "3 spare"]);
});

it("holds older images again after a rollback", () => {
  const history = [1, 2, 3, 4, 2].map((revision) => entry(revision, "good"));
  expect(changes(history, [1, 2])).toEqual(["1 held", "2 held", "3 spare", "4 spare"]);
});
