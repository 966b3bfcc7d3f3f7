import { applyDefaults, validateCreate } from "@trireme/api-machinery";
import { expect, it } from "vitest";
import { PODTEMPLATES, type PodTemplate, REPLICATIONCONTROLLERS, type ReplicationController } from "../../index.ts";

const template = { metadata: { labels: { app: "x" } }, spec: { containers: [{ name: "c", image: "x" }] } };

function errorsOf(spec: object): string[] {
  const object = { metadata: { name: "a", namespace: "n" }, spec } as ReplicationController;
  return validateCreate(REPLICATIONCONTROLLERS, applyDefaults(REPLICATIONCONTROLLERS, object)).map(
    ({ field, message }) => `${field}: ${message}`,
  );
}

it("a ReplicationController selects the labels of its template by default", () => {
  const object = { metadata: { name: "a" }, spec: { template } } as ReplicationController;
  const { metadata, spec } = applyDefaults(REPLICATIONCONTROLLERS, structuredClone(object));
  expect([metadata.labels, spec.selector, spec.replicas]).toEqual([{ app: "x" }, { app: "x" }, 1]);
  expect(errorsOf({ template })).toEqual([]);
  expect(errorsOf({ template, selector: { app: "y" } })).toEqual([
    'spec.template.metadata.labels: Invalid value: {"app":"x"}: `selector` does not match template `labels`',
  ]);
  expect(errorsOf({ selector: { app: "y" } })).toEqual(["spec.template: Required value"]);
});

it("a PodTemplate may be one for a Job", () => {
  const errorsOfTemplate = (spec: object): string[] => {
    const object = { metadata: { name: "a", namespace: "n" }, template: { spec } } as PodTemplate;
    return validateCreate(PODTEMPLATES, applyDefaults(PODTEMPLATES, object)).map(({ field }) => field);
  };
  const { spec } = structuredClone(template);
  expect(errorsOfTemplate({ ...spec, restartPolicy: "Never", activeDeadlineSeconds: 9 })).toEqual([]);
  expect(errorsOfTemplate({})).toEqual(["template.spec.containers"]);
});

it("containers without privilege escalation may have SYS_ADMIN, as in Kubernetes", () => {
  const errorsWith = (capability: string): string[] => {
    const securityContext = { allowPrivilegeEscalation: false, capabilities: { add: [capability] } };
    const containers = [{ name: "c", image: "x", securityContext }];
    return errorsOf({ template: { ...template, spec: { containers } } });
  };
  expect(errorsWith("SYS_ADMIN")).toEqual([]);
  expect(errorsWith("CAP_SYS_ADMIN")).toEqual([
    expect.stringContaining("cannot set `allowPrivilegeEscalation` to false"),
  ]);
});
