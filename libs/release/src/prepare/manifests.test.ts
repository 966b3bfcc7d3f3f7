import type { KubeObject } from "@trireme/api";
import { COMPOSE_MANAGER, MANIFEST_SERVICE, NEVER_PRUNED, PART_OF_LABEL, WARM_UP_SECONDS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { NOTHING, fileOf, objectOf, running } from "../../testing/projects.ts";
import type { Deployed } from "../plan.ts";
import { idOf } from "../selection.ts";
import { manifestMember, manifestRequest, withObservation, withoutNulls } from "./manifests.ts";

const template = { spec: { containers: [] } };
const MARK = { annotations: { [MANIFEST_SERVICE]: "web" } };
const gated = { ...template, metadata: MARK };
const strategy = { rollingUpdate: { maxSurge: "25%", maxUnavailable: 0 } };

it.each<[string, object, object]>([
  ["Deployment", {}, { strategy, minReadySeconds: 6, template: gated }],
  ["Deployment", { strategy: {} }, { strategy, minReadySeconds: 6, template: gated }],
  ["Deployment", { minReadySeconds: 5 }, { strategy }],
  ["Deployment", { strategy: { type: "Recreate" } }, { minReadySeconds: 6 }],
  ["StatefulSet", {}, { minReadySeconds: 6 }],
  ["Job", {}, {}],
])("observes a %s with %j, and gates only pods that start beside the old ones", (kind, spec, added) => {
  const observed = withObservation(objectOf(kind, "web", { template, ...spec }), "web");
  expect(observed).toEqual(objectOf(kind, "web", { template, ...spec, ...added }, MARK));
});

it.each([
  objectOf("Service", "web", { template }),
  objectOf("Deployment", "web"),
  objectOf("Deployment", "web", { template: { metadata: { annotations: { [WARM_UP_SECONDS]: "1" } } } }),
])("leaves an object as it is that needs no observation: %#", (object) => {
  expect(withObservation(object, "web")).toBe(object);
});

it("takes an empty key as unset", () => expect(withoutNulls({ a: null, b: 0 })).toStrictEqual({ b: 0 }));

const config = (annotations?: object) => objectOf("ConfigMap", "a", undefined, { annotations });
const retaining = (whenDeleted: string) =>
  objectOf("StatefulSet", "a", { template, persistentVolumeClaimRetentionPolicy: { whenDeleted } });

it.each<[string, KubeObject, KubeObject | undefined, string, boolean]>([
  ["is new", config(), undefined, "ConfigMap/a", false],
  ["was released before", config(), config(MARK.annotations), "ConfigMap/a", false],
  ["is taken over", config(), config(), "ConfigMap/a", true],
  ["was taken over", config(), config({ ...MARK.annotations, [NEVER_PRUNED]: "true" }), "ConfigMap/a", true],
  ["keeps its claims", retaining("Retain"), undefined, "a", false],
  ["would take its claims along", retaining("Delete"), undefined, "a", true],
])("whether a rollback may delete an object that %s", (_, object, live, service, isKept) => {
  const { annotations, labels } = manifestMember("shop", object, live).metadata;
  expect(annotations).toEqual({ [MANIFEST_SERVICE]: service, ...(isKept && { [NEVER_PRUNED]: "true" }) });
  expect(labels).toEqual({ [PART_OF_LABEL]: "shop" });
});

function good(text: string): Deployed {
  const deployed = running(text);
  return { ...deployed, revisions: deployed.revisions.map((one) => ({ ...one, outcome: "good" })) };
}

const released = (object: KubeObject): KubeObject => manifestMember("shop", object, undefined);

it("skips the services of a compose file, and keeps its volumes in the version", () => {
  const deployed = good(fileOf("db: {image: a, volumes: [data:/data]}"));
  const { problems, spec, version } = manifestRequest(deployed, "shop", [released(config())], "key");
  expect(spec).toEqual({ cause: "apply", skipServices: ["db"], onFailure: "Keep", hosts: [] });
  expect(version).toMatchObject({ declared: ["ConfigMap/a", "db"], inactive: [], checksumKey: "key" });
  expect(version.objects.map(idOf)).toEqual(expect.arrayContaining(["PersistentVolumeClaim/data", "ConfigMap/a"]));
  expect([version.objects.filter(({ metadata }) => metadata.name === "db"), problems]).toEqual([[], []]);
});

it("rolls back a manifest only if a good revision has one of its objects", () => {
  const object = released(config());
  const member = { ...object, metadata: { ...object.metadata, managedFields: [{ manager: COMPOSE_MANAGER }] } };
  const [first] = good(fileOf("db: {image: a}")).revisions;
  const revisions = [{ ...first!, version: { ...first!.version, objects: [...first!.version.objects, object] } }];
  const request = manifestRequest({ ...NOTHING, members: [member], revisions }, "shop", [object], "key");
  expect([request.spec.onFailure, request.version.objects]).toEqual(["RollBack", [object]]);
});

it("refuses a workload that would displace the other objects of a compose service", () => {
  const deployed = good(fileOf("web: {image: a, expose: [80]}"));
  const { problems } = manifestRequest(deployed, "shop", [released(objectOf("Deployment", "web", { template }))], "");
  expect(problems).toContainEqual(expect.objectContaining({ message: expect.stringContaining("delete Service/web") }));
});
