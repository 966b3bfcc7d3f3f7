import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { KubeObject } from "@trireme/api";
import { revisionObjects, skippedServices, withoutSkipped } from "@trireme/release";
import { expect, it, onTestFinished } from "vitest";
import { type SourceOptions, readSource } from "./source.ts";

function read(version: number, options: SourceOptions = {}) {
  const dir = mkdtempSync(join(tmpdir(), "tri-selection-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const image = `app:${version}`;
  const services = {
    web: { image, depends_on: { migrate: { condition: "service_completed_successfully" } } },
    side_car: { image, network_mode: "service:web" },
    migrate: { image },
    store: { image, volumes: ["data:/data"], configs: ["settings"] },
  };
  const project = { name: "shop", services, volumes: { data: {} }, configs: { settings: { content: `v${version}` } } };
  writeFileSync(join(dir, "compose.yaml"), JSON.stringify(project));
  const source = readSource([dir], options);
  const whole = source.convert("trireme")!;
  return { whole, skipped: skippedServices(whole, source.selected) };
}

const idsOf = (objects: readonly KubeObject[]): string[] =>
  objects.map(({ kind, metadata }) => `${kind}/${metadata.name}`).toSorted();

it("selects services with their dependencies and the others in their pod", () => {
  expect(read(1).skipped).toEqual([]);
  expect(read(1, { services: ["web"] }).skipped).toEqual(["store"]);
  expect(read(1, { services: ["side_car"], deps: false }).skipped.toSorted()).toEqual(["migrate", "store"]);
  expect(() => read(1, { services: ["wbe"] })).toThrow('no service "wbe"');
  expect(() => readSource([], { services: ["web"] })).toThrow("compose");
});

it("converts a service as in the whole project, and leaves out the data and the images of the others", () => {
  const { whole, skipped } = read(1, { services: ["migrate"] });
  const { images, objects, volumes } = withoutSkipped(whole, skipped);
  expect(idsOf(objects)).toEqual(["Job/migrate", "Namespace/shop", "NetworkPolicy/migrate", "Service/migrate"]);
  expect([images.map(({ key }) => key), volumes]).toEqual([["migrate"], []]);
});

it("stores the skipped services as they were last applied", () => {
  const latest = read(1).whole.objects;
  const same = read(1, { services: ["web"] });
  expect(revisionObjects(same.whole, same.skipped, latest)).toEqual(latest);
  const { whole, skipped } = read(2, { services: ["web"] });
  const changed = revisionObjects(whole, skipped, latest).filter((one) => !latest.includes(one));
  expect(idsOf(changed)).toEqual(idsOf(withoutSkipped(whole, skipped).objects));
  expect(revisionObjects(whole, skipped, latest)).toHaveLength(latest.length);
});
