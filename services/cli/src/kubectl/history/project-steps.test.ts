import { NAME_LABEL } from "@trireme/contracts";
import { expect, it } from "vitest";
import { type StepGroup, outcomeOf } from "./project-steps.ts";

/** Returns the group of the service web, with steps such as `create Service`. */
function groupOf(steps: string): StepGroup {
  const stepOf = (text: string) => {
    const [verb, kind] = text.split(" ");
    const spec = kind === "Service" ? {} : { template: { spec: { containers: [] } } };
    const current = { apiVersion: "apps/v1", metadata: { name: "web", labels: { [NAME_LABEL]: "web" } }, spec };
    return { verb, object: { kind, name: "web" }, current };
  };
  return { subject: "web", steps: steps.split(", ").map(stepOf) } as unknown as StepGroup;
}

it.each([
  ["create Deployment, create Service", "new"],
  ["delete Deployment, delete Service", "removed"],
  ["update Deployment, create Service", "changed"],
  ["delete Service", "changed"],
  ["delete Deployment, create StatefulSet", "changed"],
])("after %s, the history calls a service %s", (steps, outcome) => {
  expect(outcomeOf(groupOf(steps))).toBe(outcome);
});
