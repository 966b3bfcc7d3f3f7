import { expect, it } from "vitest";
import { isFromComposeFile, nameInFile } from "./file-names.ts";

it.each([
  ["ServiceAccount", "account of the standbys of db"],
  ["Secret", "password of the standbys of db"],
])("names the %s of a database's members after its standbys", (kind, name) => {
  const ownerReferences = [{ apiVersion: "v1", kind: "PersistentVolumeClaim", name: "data", uid: "1" }];
  const object = { kind, metadata: { name: "db-standbys", ownerReferences } };
  expect([isFromComposeFile(object), nameInFile(object)]).toEqual([true, name]);
  expect(isFromComposeFile({ kind, metadata: { name: "db-standbys" } })).toBe(false);
});
