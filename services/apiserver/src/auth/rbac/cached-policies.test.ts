import { ROLEBINDINGS, ROLES } from "@trireme/api";
import { expect, it } from "vitest";
import { CachedPolicies } from "./cached-policies.ts";

const RULE = { verbs: ["get"], apiGroups: [""], resources: ["pods"] };
const user = (name: string) => ({ name, groups: ["team"] });

/** Returns the policies of a namespace in which 50 bindings give the group one role. */
function policiesWith(ruleCount: number): CachedPolicies {
  const role = { object: { rules: Array.from({ length: ruleCount }, () => RULE) } };
  const binding = {
    metadata: { namespace: "shop" },
    roleRef: { kind: "Role", name: "reader" },
    subjects: [{ kind: "Group", name: "team" }],
  };
  const of = (resource: unknown) => ({
    get: () => (resource === ROLES ? role : undefined),
    range: () => (resource === ROLEBINDINGS ? Array.from({ length: 50 }, () => ({ object: binding })) : []),
  });
  return new CachedPolicies({ of, subscribe() {} } as never);
}

it("repeated bindings multiply neither the rules nor the namespaces of a user", () => {
  const policies = policiesWith(1);
  expect(policies.rulesOf(user("ann"), "shop").rules).toEqual([RULE]);
  expect(policies.boundNamespaces(user("ann"))).toEqual(["shop"]);
});

it("caches the rules of few users if their roles are large", () => {
  const policies = policiesWith(20_000);
  const first = policies.rulesOf(user("ann"), "shop");
  expect(policies.rulesOf(user("ann"), "shop") === first).toBe(true);
  for (let i = 0; i < 100; i++) policies.rulesOf(user(`account${i}`), "shop");
  expect(policies.rulesOf(user("ann"), "shop") === first).toBe(false);
});
