import { expect, it } from "vitest";
import { isFromComposeFile, nameInFile } from "./file-names.ts";

it.each(["ServiceAccount", "Secret"])("names the %s of a database's members after its standbys", (kind) => {
  const ownerReferences = [{ apiVersion: "v1", kind: "PersistentVolumeClaim", name: "data", uid: "1" }];
  const object = { kind, metadata: { name: "db-standbys", ownerReferences } };
  expect([isFromComposeFile(object), nameInFile(object)]).toEqual([true, "standbys of db"]);
  expect(isFromComposeFile({ kind, metadata: { name: "db-standbys" } })).toBe(false);
});
