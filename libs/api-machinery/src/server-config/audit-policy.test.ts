import { Problems } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { DEFAULT_AUDIT_POLICY, evaluateAuditPolicy, readAuditPolicy } from "./audit-policy.ts";

const ALICE = { name: "alice", groups: [] };
const NODE = { name: "system:node:n1", groups: ["system:nodes"] };

function request(user: { name: string; groups: string[] }, verb: string, what: string, apiGroup?: string) {
  if (what.startsWith("/")) return { user, verb, path: what, objectRef: undefined };
  const [resource = "", subresource] = what.split("/");
  return { user, verb, path: "", objectRef: { resource, subresource, apiGroup, namespace: "shop", name: "x" } };
}

describe("the default audit policy", () => {
  it.each([
    ["Metadata", request(ALICE, "patch", "deployments", "apps")],
    ["Metadata", request(ALICE, "update", "pods/status")],
    ["Metadata", request(ALICE, "get", "pods/exec")],
    ["Metadata", request(ALICE, "get", "services/proxy")],
    ["Metadata", request(ALICE, "post", "/trireme/v1/sealing/rotate")],
    ["Metadata", request(NODE, "watch", "secrets")],
    ["Metadata", request(NODE, "delete", "pods")],
    ["None", request(NODE, "patch", "pods/status")],
    ["None", request(NODE, "update", "leases", "coordination.k8s.io")],
    ["None", request(ALICE, "list", "pods")],
    ["None", request(ALICE, "get", "/readyz")],
  ])("gives the level %s to %j", (level, audited) => {
    expect(evaluateAuditPolicy(DEFAULT_AUDIT_POLICY, audited).level).toBe(level);
  });
});

describe("an audit policy", () => {
  it("cannot log the bodies of Secrets and tokens", () => {
    const levelOf = (what: string, group?: string) =>
      evaluateAuditPolicy({ rules: [{ level: "RequestResponse" }] }, request(ALICE, "create", what, group)).level;
    expect(levelOf("pods")).toBe("RequestResponse");
    expect(levelOf("secrets")).toBe("Metadata");
    expect(levelOf("serviceaccounts/token")).toBe("Metadata");
    expect(levelOf("tokenreviews", "authentication.k8s.io")).toBe("Metadata");
  });

  it.each([
    [[], "rules"],
    [[{ level: "All" }], "rules[0].level"],
    [[{ level: "None", user: ["a"] }], "rules[0].user"],
    [[{ level: "None", users: "a" }], "rules[0].users"],
    [[{ level: "None", omitStages: ["Done"] }], "rules[0].omitStages[0]"],
    [[{ level: "None", namespaces: ["a"], nonResourceURLs: ["/x"] }], "rules[0].nonResourceURLs"],
  ])("with the rules %j is rejected at %s", (rules, field) => {
    const problems = new Problems();
    expect(readAuditPolicy({ apiVersion: "audit.k8s.io/v1", kind: "Policy", rules }, problems)).toBeUndefined();
    expect(problems.list.map((problem) => problem.field)).toEqual([field]);
  });
});
