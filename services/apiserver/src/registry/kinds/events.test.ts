/** Goal: the core and events.k8s.io groups serve the same Events. Method: write in one group, read in the other. */
import { EVENTS, EVENTS_V1_EVENTS, type KubeObject, type Resource, servedForm } from "@trireme/api";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ADMIN, type Fixture, callerNamed, startPipeline } from "../../../testing/fixture.ts";
import { versionsOf } from "../../request/request.ts";

let fixture: Fixture;
beforeAll(async () => {
  fixture = await startPipeline();
});
afterAll(() => fixture.stop());

const CORE = { ...versionsOf(EVENTS as Resource), namespace: "default" };
const EVENTS_V1 = { ...versionsOf(EVENTS_V1_EVENTS as Resource), namespace: "default" };
const regarding = { kind: "Pod", name: "p", namespace: "default" };

const newEvent = (change: object): KubeObject =>
  ({
    metadata: { name: "e" },
    eventTime: "2026-01-01T00:00:00.000000Z",
    reportingController: "example.com/c",
    reportingInstance: "c-1",
    action: "Start",
    reason: "Started",
    type: "Normal",
    note: "text",
    regarding,
    ...change,
  }) as unknown as KubeObject;

describe("an Event of events.k8s.io", () => {
  it("is also one of the core group", async () => {
    const event = newEvent({ series: { count: 2, lastObservedTime: "2026-01-01T00:00:01.000000Z" } });
    await fixture.pipeline.create(ADMIN, EVENTS_V1, event, { fieldValidation: "Strict" });
    const { object } = await fixture.pipeline.get(ADMIN, { ...CORE, name: "e" });
    const expected = { apiVersion: "v1", kind: "Event", message: "text", involvedObject: regarding };
    expect(object).toMatchObject({ ...expected, reportingComponent: "example.com/c", series: { count: 2 } });
    expect(servedForm(EVENTS_V1_EVENTS as Resource, object)).toMatchObject({
      ...event,
      apiVersion: "events.k8s.io/v1",
    });
    const { items } = await fixture.pipeline.list(ADMIN, EVENTS_V1, { fieldSelector: "regarding.name=p" });
    expect(items).toHaveLength(1);
  });

  it("has stricter rules for new objects", async () => {
    const event = newEvent({ metadata: { name: "f" }, eventTime: undefined, type: "Odd", deprecatedCount: 1 });
    const created = fixture.pipeline.create(ADMIN, EVENTS_V1, JSON.parse(JSON.stringify(event)), {});
    await expect(created).rejects.toThrow(
      'eventTime: Required value, type: Invalid value: "": has invalid value: Odd, count: Invalid value: "": needs to be unset',
    );
  });

  it("needs permissions in its own group", async () => {
    const listed = fixture.pipeline.list(callerNamed("jane"), EVENTS_V1, {});
    await expect(listed).rejects.toThrow('cannot list resource "events" in API group "events.k8s.io"');
  });
});
