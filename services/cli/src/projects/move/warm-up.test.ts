import { expect, it } from "vitest";
import { warmUpPods } from "./warm-up.ts";

const STATELESS = { containers: [{ name: "web", image: "web:1" }] };
const STATEFUL = { ...STATELESS, volumes: [{ name: "data", persistentVolumeClaim: { claimName: "data" } }] };

it.each([
  ["each node for a service without a volume", STATELESS, ["a", "b"], ["a", "b"]],
  ["one node for a user who may not list them", STATELESS, [], [undefined]],
  ["one node for a service with a volume", STATEFUL, ["a", "b"], [undefined]],
])("prepares %s", (_, own, nodes, expected) => {
  const preferred = warmUpPods(own, [], nodes).map(({ spec }) => {
    const [term] = spec.affinity?.nodeAffinity?.preferredDuringSchedulingIgnoredDuringExecution ?? [];
    return term?.preference?.matchFields?.[0]?.values?.[0];
  });
  expect(preferred).toEqual(expected);
});
