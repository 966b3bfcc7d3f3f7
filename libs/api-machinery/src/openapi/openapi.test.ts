import { BUILT_IN, Container, FlowSchema, HTTPGetAction, type Message, SERVED_RESOURCES } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { openApiV3, openApiV3Index } from "../index.ts";
import { describeField, describeMessage } from "./descriptions.ts";

type Doc = Record<string, never> & { paths: Record<string, Record<string, unknown>> };

const documentOf = (path: string): unknown => JSON.parse([...openApiV3(BUILT_IN, path)!].join(""));

describe("OpenAPI v3", () => {
  it("lists each group-version with a stable hash", () => {
    const { paths } = openApiV3Index(BUILT_IN) as unknown as { paths: Record<string, { serverRelativeURL: string }> };
    expect(Object.keys(paths)).toEqual([
      "api/v1",
      "apis/apps/v1",
      "apis/batch/v1",
      "apis/discovery.k8s.io/v1",
      "apis/coordination.k8s.io/v1",
      "apis/autoscaling/v2",
      "apis/autoscaling/v1",
      "apis/storage.k8s.io/v1",
      "apis/policy/v1",
      "apis/scheduling.k8s.io/v1",
      "apis/rbac.authorization.k8s.io/v1",
      "apis/apiextensions.k8s.io/v1",
      "apis/networking.k8s.io/v1",
      "apis/node.k8s.io/v1",
      "apis/certificates.k8s.io/v1",
      "apis/flowcontrol.apiserver.k8s.io/v1",
      "apis/admissionregistration.k8s.io/v1",
      "apis/apiregistration.k8s.io/v1",
      "apis/resource.k8s.io/v1",
      "apis/trireme.dev/v1",
      "apis/events.k8s.io/v1",
      "apis/authorization.k8s.io/v1",
      "apis/authentication.k8s.io/v1",
      "apis/metrics.k8s.io/v1beta1",
    ]);
    expect(paths["apis/apps/v1"]!.serverRelativeURL).toMatch(/^\/openapi\/v3\/apis\/apps\/v1\?hash=[0-9A-F]{16}$/);
    expect(openApiV3Index(BUILT_IN)).toEqual({ paths });
    expect(openApiV3(BUILT_IN, "apis/apps/v2")).toBeUndefined();
  });

  it("lists the parameter fieldValidation, which kubectl requires", () => {
    const document = documentOf("apis/apps/v1") as Doc;
    const patch = document.paths["/apis/apps/v1/namespaces/{namespace}/deployments/{name}"]!["patch"] as {
      parameters: { name: string }[];
    };
    expect(patch).toMatchObject({
      "x-kubernetes-group-version-kind": { group: "apps", version: "v1", kind: "Deployment" },
    });
    expect(patch.parameters.map((p) => p.name)).toContain("fieldValidation");
  });

  it("has no empty lists or maps, which do not survive a round trip through Go's types", () => {
    for (const path of Object.keys(openApiV3Index(BUILT_IN)["paths"] as object)) {
      expect(JSON.stringify(documentOf(path)), path).not.toMatch(/"(parameters|required)":\[\]|"properties":\{\}/);
    }
  });

  it("has no dangling references, and has merge keys of lists", () => {
    for (const gv of [
      "api/v1",
      "apis/apps/v1",
      "apis/batch/v1",
      "apis/discovery.k8s.io/v1",
      "apis/coordination.k8s.io/v1",
    ]) {
      const document = documentOf(gv) as unknown as { components: { schemas: Record<string, unknown> } };
      const text = JSON.stringify(document);
      for (const [, name] of text.matchAll(/"#\/components\/schemas\/([^"]+)"/g)) {
        expect(document.components.schemas, name).toHaveProperty([name!]);
      }
    }
    const { components } = documentOf("api/v1") as unknown as {
      components: { schemas: Record<string, { properties: Record<string, unknown> }> };
    };
    expect(components.schemas["io.k8s.api.core.v1.PodSpec"]!.properties["containers"]).toMatchObject({
      type: "array",
      "x-kubernetes-patch-merge-key": "name",
      "x-kubernetes-patch-strategy": "merge",
      "x-kubernetes-list-map-keys": ["name"],
    });
    expect(components.schemas["io.k8s.api.core.v1.Volume"]!.properties).toHaveProperty("emptyDir");
    expect(components.schemas["io.k8s.api.core.v1.PodList"]!.properties).toHaveProperty("items");
  });
});

/**
 * Fields without a description because the cluster does not support them: cloud and network volumes, Windows, dynamic
 * resource claims.
 */
const UNSUPPORTED =
  /^(gcePersistentDisk|awsElasticBlockStore|gitRepo|nfs|iscsi|glusterfs|rbd|flexVolume|cinder|cephfs|flocker|fc|azure\w+|vsphereVolume|quobyte|photonPersistentDisk|portworxVolume|scaleIO|storageos|csi|windowsOptions|clusterTrustBundle|podCertificate|schedulingGroup|fileKeyRef|hostnameOverride|dataSource(Ref)?|volumeAttributesClassName|swap|deprecatedTopology|\w*[rR]esourceClaim\w*)$/;

/** Deprecated and alpha fields. */
const UNUSED = new Set([
  "NodeSpec.externalID",
  "NodeSpec.configSource",
  "NodeStatus.phase",
  "NodeStatus.config",
  "NodeStatus.runtimeHandlers",
  "NodeStatus.features",
  "NodeStatus.declaredFeatures",
  ...["ints", "bools", "strings", "versions"].map((field) => `DeviceAttribute.${field}`),
  "Device.nodeAllocatableResourceMappings",
  "VolumeMountStatus.volumeStatus",
  "LeaseSpec.strategy",
  "LeaseSpec.preferredHolder",
  "ContainerStatus.allocatedResourcesStatus",
  ...["allocatedResources", "allocatedResourceStatuses", "currentVolumeAttributesClassName", "modifyVolumeStatus"].map(
    (field) => `PersistentVolumeClaimStatus.${field}`,
  ),
]);

it("describes all served kinds and their supported fields", () => {
  const seen = new Set<Message>();
  const missing: string[] = [];
  const visit = (message: Message): void => {
    if (seen.has(message)) return;
    seen.add(message);
    for (const [name, { definition }] of Object.entries(message.fields)) {
      const id = `${message.name}.${name}`;
      if (definition.unpublished || UNSUPPORTED.test(name) || UNUSED.has(id)) continue;
      // A message without a description is either entirely unsupported or has self-explanatory field names.
      const isPart = message.kind === undefined && describeMessage(message) === undefined;
      if (!isPart && describeField(message, name) === undefined) missing.push(id);
      if (typeof definition.of !== "string") visit(definition.of);
    }
  };
  for (const { schema } of SERVED_RESOURCES) {
    expect(describeMessage(schema), schema.name).toBeDefined();
    visit(schema);
  }
  expect(missing).toEqual([]);
  expect(seen.size).toBeGreaterThan(200);
});

it("takes descriptions from Kubernetes, and marks kinds that have no effect", () => {
  expect(describeField(HTTPGetAction, "host")).toContain('set "Host" in httpHeaders');
  expect(describeField(HTTPGetAction, "port")).toMatch(/^Port: /);
  expect(describeField(Container, "livenessProbe")).toMatch(/^Probe describes a health check/);
  expect(describeMessage(FlowSchema)).toMatch(/^FlowSchema defines .* they have no effect\.$/s);
});
