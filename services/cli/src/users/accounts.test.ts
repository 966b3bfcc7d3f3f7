import { type RoleBinding, USERS_NAMESPACE } from "@trireme/api";
import { expect, it } from "vitest";
import { type User, foreignBindings, mayHaveCreated } from "./accounts.ts";

const admin: User = {
  name: "ada",
  project: "shop",
  role: "admin",
  created: "2026-02-01T00:00:00Z",
  expires: "",
  account: "user.ada",
};

const binding = (name: string, month: string, ...subjects: object[]): RoleBinding =>
  ({ metadata: { name, namespace: "shop", creationTimestamp: `2026-${month}-01T00:00:00Z` }, subjects }) as RoleBinding;

it("finds the RoleBindings with which a removed admin could keep its access", () => {
  const robot = { kind: "ServiceAccount", namespace: "shop", name: "robot" };
  const foreign = foreignBindings(
    [
      binding("user.ada", "02", { kind: "ServiceAccount", namespace: USERS_NAMESPACE, name: "user.ada" }),
      binding("tri.rollback", "03", { kind: "User", name: "trireme:project:shop" }),
      binding("earlier", "01", robot),
      binding("later", "02", robot),
    ],
    [admin],
  );
  expect(foreign.map((one) => [one.metadata.name, mayHaveCreated(admin, one)])).toEqual([
    ["earlier", false],
    ["later", true],
  ]);
  expect(foreign.some((one) => mayHaveCreated({ ...admin, role: "edit" }, one))).toBe(false);
});
