import { type KubeObject, SECRETS } from "@trireme/api";
import { expect, it } from "vitest";
import { formatPlan } from "./diff.ts";

const annotations = { "kubectl.kubernetes.io/last-applied-configuration": "hidden" };
const secret = (content: object): KubeObject => ({ kind: "Secret", metadata: { name: "s", annotations }, ...content });

function plan(before: KubeObject | undefined, after: KubeObject): string {
  const manifest = { resource: SECRETS, object: after, place: "" };
  return formatPlan([{ manifest, result: before ? "configured" : "created", before, after }], (_, text) => text);
}

it("shows which values of a Secret change, but no value", () => {
  const text = plan(secret({ data: { a: "hidden", b: "hidden1" } }), secret({ data: { a: "hidden", b: "hidden2" } }));
  expect(text).toContain('    a: "***"\n-   b: "*** (before)"\n+   b: "*** (after)"\n');
  expect(text + plan(undefined, secret({ stringData: { a: "hidden" } }))).not.toContain("hidden");
});
