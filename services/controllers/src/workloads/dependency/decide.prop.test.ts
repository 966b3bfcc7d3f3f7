import type { Pod } from "@trireme/api";
import { DEPENDS_ON, NAME_LABEL } from "@trireme/contracts";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { decideGate } from "./decide.ts";

/** The stages of a pod, in order. */
const STAGES = ["pending", "started", "healthy"];
const services = fc.constantFrom("db", "cache");
const needs = fc.record({ service: services, stage: fc.constantFrom(1, 2) });
const replicas = fc.record({ service: services, stage: fc.nat(2), isDeleted: fc.boolean() });

function podOf({ service, stage, isDeleted }: { service: string; stage: number; isDeleted?: boolean }): Pod {
  return {
    metadata: {
      name: service,
      labels: { [NAME_LABEL]: service },
      ...(isDeleted && { deletionTimestamp: "2026-01-01T00:00:00Z" }),
    },
    spec: { containers: [] },
    status: {
      phase: stage === 0 ? "Pending" : "Running",
      conditions: [{ type: "Ready", status: stage === 2 ? "True" : "False" }],
    },
  };
}

it("holds a pod exactly until each dependency has a live replica in the required stage", async () => {
  const property = fc.property(
    fc.uniqueArray(needs, { selector: ({ service }) => service, minLength: 1, maxLength: 2 }),
    fc.array(replicas),
    (needed, present) => {
      const annotations = { [DEPENDS_ON]: needed.map(({ service, stage }) => `${service}=${STAGES[stage]}`).join() };
      const gated = { metadata: { name: "web", annotations }, spec: { containers: [] } };
      const decide = (pods: Pod[]) => decideGate(gated, { pods, jobs: [], workloads: [] }).type;
      const unmet = needed.filter(
        ({ service, stage }) => !present.some((one) => one.service === service && one.stage >= stage && !one.isDeleted),
      );
      expect(decide(present.map(podOf))).toBe(unmet.length > 0 ? "wait" : "release");
      expect(decide([...present, ...unmet].map(podOf))).toBe("release");
    },
  );
  await fc.assert(property);
});
