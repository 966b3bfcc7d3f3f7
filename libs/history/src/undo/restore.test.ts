import { expect, it } from "vitest";
import type { Change } from "../changes.ts";
import { scalingsOf } from "./restore.ts";

const change = (kind: string, uid: string, field: string, owners: string[] = []): Change =>
  ({ object: { apiVersion: "apps/v1", kind, name: uid, uid }, fields: [field], owners }) as unknown as Change;

it("attributes to an update only the scalings of the StatefulSets that its object owns", () => {
  const owned = change("StatefulSet", "owned", "spec.replicas", ["database"]);
  const others = [
    change("StatefulSet", "foreign", "spec.replicas", ["other"]),
    change("StatefulSet", "edited", "spec.template", ["database"]),
  ];
  expect(scalingsOf(change("Database", "database", "spec.size"), [owned, ...others])).toEqual([owned]);
});
