import { expect, it } from "vitest";
import { OWN_KEYS } from "./annotations.ts";
import { qualifiedNameProblems } from "./values/names.ts";

it("declares each key once, as a qualified name", () => {
  const keys = OWN_KEYS.map(({ key }) => key.replace(/\/$/, "/name"));
  expect(keys).toEqual([...new Set(keys)]);
  expect(keys.flatMap((key) => qualifiedNameProblems(key))).toEqual([]);
});

it("has no rule that the derived lists would overlook", () => {
  const overlooked = OWN_KEYS.filter(({ field, key, kinds, history, undo, clone = "" }) => {
    const needsExactKey = history !== undefined || undo !== undefined || clone.startsWith("keeps");
    if (needsExactKey && (field === "labels" || key.endsWith("/"))) return true;
    return (undo === "drops" || clone !== "") && kinds.some((kind) => kind === "workload" || kind === "any kind");
  });
  expect(overlooked).toEqual([]);
});
