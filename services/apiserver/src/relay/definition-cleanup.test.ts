import { CUSTOMRESOURCEDEFINITIONS, type KubeObject, type Resource } from "@trireme/api";
import { systemClock } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished } from "vitest";
import { ADMIN, startPipeline } from "../../testing/fixture.ts";
import { DefinitionCleanup } from "./definition-cleanup.ts";

const name = "widgets.example.com";
const DEFINITION = {
  apiVersion: "apiextensions.k8s.io/v1",
  kind: "CustomResourceDefinition",
  metadata: { name },
  spec: {
    group: "example.com",
    names: { kind: "Widget", plural: "widgets" },
    scope: "Cluster",
    versions: [{ name: "v1", served: true, storage: true, schema: { openAPIV3Schema: { type: "object" } } }],
  },
};

it("deletes the objects of a terminating definition, but not those of its successor", async () => {
  const { cache, create, pipeline, stop } = await startPipeline();
  onTestFinished(stop);
  await create(DEFINITION);
  const find = () => pipeline.catalog.current.resourceFor("example.com", "v1", "widgets");
  await expect.poll(find).toBeDefined();
  const target = { resource: find()! };
  const widget: KubeObject = { apiVersion: "example.com/v1", kind: "Widget", metadata: { name: "w" } };
  await pipeline.create(ADMIN, target, widget, {});
  const cleanup = new DefinitionCleanup(pipeline, cache, systemClock, silentLogger);
  onTestFinished(() => cleanup.stop());
  cleanup.start();

  // As on a server whose cache still has the earlier definition.
  await cleanup["remove"]({ ...DEFINITION, metadata: { name, uid: "earlier" } });
  expect((await pipeline.list(ADMIN, target, {})).items).toHaveLength(1);
  await pipeline.delete(ADMIN, { resource: CUSTOMRESOURCEDEFINITIONS as Resource, name }, {});
  await expect.poll(find).toBeUndefined();
});
