import type { RoleBinding } from "@trireme/api";
import { nestedFolders } from "@trireme/release";
import { expect, test } from "vitest";
import { outsideGrants } from "./pod-security.ts";

test.each([
  [undefined, { kind: "ServiceAccount", namespace: "shop", name: "operator" }, 1],
  ["other", { kind: "User", name: "system:serviceaccount:shop:default" }, 1],
  ["other", { kind: "Group", name: "system:serviceaccounts:shop" }, 1],
  ["shop", { kind: "ServiceAccount", namespace: "shop", name: "operator" }, 0],
  [undefined, { kind: "Group", name: "system:serviceaccounts:shop-2" }, 0],
  [undefined, { kind: "Group", name: "system:serviceaccounts" }, 0],
])("a binding in %s for %j gives the project %i outside permissions", (namespace, subject, count) => {
  const binding = { metadata: { name: "b", namespace }, subjects: [subject] } as RoleBinding;
  expect(outsideGrants("shop", [binding])).toHaveLength(count);
});

test("names a mounted folder within another, which a user could replace by a link", () => {
  expect(nestedFolders(["/srv/data", "/srv/data2", "/srv/data/uploads"])).toEqual([
    expect.stringContaining("/srv/data and /srv/data/uploads"),
  ]);
});
