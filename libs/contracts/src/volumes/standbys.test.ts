import { REPLICATED_CLAIM, ROLE_LABEL, SCOPE_LABEL, type Service } from "@trireme/api";
import { expect, it } from "vitest";
import { MEMBER_STATUS, isMemberHeartbeat, isPrimary, membershipOf, selectsPrimary } from "./standbys.ts";

function pod(status: string, labels: Record<string, string> = { [SCOPE_LABEL]: "db" }, more = {}) {
  const annotations = { [MEMBER_STATUS]: status, ...more };
  return { metadata: { name: "db-0", labels, annotations, resourceVersion: status } };
}

it.each([
  ["a new report", true, pod("2"), pod("1")],
  ["a new pod", false, pod("2"), undefined],
  ["the same report", false, pod("1"), pod("1")],
  ["a report of a pod that is no member", false, pod("2", {}), pod("1", {})],
  ["a report with a new role", false, pod("2", { [SCOPE_LABEL]: "db", [ROLE_LABEL]: "primary" }), pod("1")],
  ["a report with another annotation", false, pod("2", undefined, { a: "b" }), pod("1")],
])("%s is only a heartbeat: %s", (_, expected, object, old) => {
  expect(isMemberHeartbeat(object, old)).toBe(expected);
});

it.each([
  ["db-10", "StatefulSet", { workload: "db", ordinal: 10, claim: "data" }],
  ["db-01", "StatefulSet", undefined],
  ["db-1-run", "StatefulSet", undefined],
  ["web-1", "StatefulSet", undefined],
  ["db-1", "Job", undefined],
])("the pod %s of the %s db has the membership %j", (name, kind, expected) => {
  const ownerReferences = [{ apiVersion: "apps/v1", kind, name: "db", uid: "u", controller: true }];
  const metadata = { name, ownerReferences, annotations: { [REPLICATED_CLAIM]: "data" } };
  expect(membershipOf({ metadata })).toEqual(expected);
});

it.each([
  [{ [ROLE_LABEL]: "primary" }, true],
  [{ [ROLE_LABEL]: "replica" }, false],
  [undefined, false],
])("the labels %j are those of a primary: %s", (labels, expected) => {
  const metadata = { name: "db", ...(labels && { labels }) };
  expect(isPrimary({ metadata })).toBe(expected);
  expect(selectsPrimary({ metadata, spec: { selector: labels } } as Service)).toBe(expected);
});
