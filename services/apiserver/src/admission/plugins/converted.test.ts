import { DEPLOYMENTS, type KubeObject } from "@trireme/api";
import { ALL_PORTS, CONVERTED, JOB_DEFINITION, isConvertedOver } from "@trireme/contracts";
import { expect, it } from "vitest";
import type { AdmissionRequest } from "../../registry/admission.ts";
import { convertedProjects, keepDeployed } from "./converted.ts";

const objectOf = (spec: object, annotations = {}, manager = "tri-compose") =>
  ({ metadata: { name: "a", annotations, managedFields: [{ manager }] }, spec }) as KubeObject;

const podOf = (image: string, name: string, volume: object) => ({
  template: {
    spec: {
      containers: [{ name: "a", image, volumeMounts: [{ name, mountPath: "/data" }] }],
      volumes: [{ name, ...volume }],
    },
  },
});
const applied = podOf("db:1@sha256:1", "data", { persistentVolumeClaim: { claimName: "data" } });
const converted = podOf("db:1", "copy", { emptyDir: {} });

it("applies only to converted output over an object of tri apply", () => {
  const marked = objectOf({}, { [CONVERTED]: "true" });
  expect(isConvertedOver(marked, objectOf({}))).toBe(true);
  for (const old of [undefined, marked, objectOf({}, {}, "helm")]) expect(isConvertedOver(marked, old)).toBe(false);
  expect(isConvertedOver(objectOf({}), objectOf({}))).toBe(false);
});

it("keeps a cluster IP that forwards all ports", () => {
  const old = objectOf({ clusterIP: "10.96.0.2", ports: [{ port: 80 }] }, { [ALL_PORTS]: "true" });
  const headless = objectOf({ clusterIP: "None" }, { [ALL_PORTS]: "true", [CONVERTED]: "true" });
  expect(keepDeployed("Service", headless, old)).toEqual(old);
});

it("keeps the claim behind a mount", () => {
  expect(keepDeployed("Deployment", objectOf(converted), objectOf(applied))).toHaveProperty("spec.template.spec", {
    containers: [{ name: "a", image: "db:1", volumeMounts: [{ name: "data", mountPath: "/data" }] }],
    volumes: [...converted.template.spec.volumes, ...applied.template.spec.volumes],
  });
});

it("leaves an incomplete template to validation", () => {
  const incomplete = objectOf({ template: { spec: {} } });
  expect(keepDeployed("Deployment", incomplete, objectOf(applied))).toEqual(incomplete);
});

it("keeps the template of a Job unless its service has changed", () => {
  const job = (sum: string) =>
    keepDeployed("Job", objectOf(converted, { [JOB_DEFINITION]: sum }), objectOf(applied, { [JOB_DEFINITION]: "1" }));
  expect(job("1")).toHaveProperty("spec", applied);
  expect(job("2")).toHaveProperty("spec.template.spec.containers.0.image", "db:1");
});

it("rejects a second workload for a service that runs as another kind", () => {
  const object = objectOf(converted, { [CONVERTED]: "true" });
  const create = (found: KubeObject | undefined) =>
    convertedProjects.mutate!({
      resource: DEPLOYMENTS,
      object,
      cluster: { get: () => found },
    } as unknown as AdmissionRequest);
  expect(create(undefined)).toBe(object);
  expect(() => create(objectOf(applied))).toThrow("runs as a StatefulSet");
});
