import { PODS, type Resource } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { ADMIN, podNamed, startPipeline } from "../../testing/fixture.ts";
import { isSelected, selectionOf } from "../registry/selection.ts";
import { StoredObject } from "./stored-object.ts";

const POD = podNamed("a", { nodeName: "n1", labels: { app: "web" } });

function encoded(yieldsToJson: boolean) {
  const counts = { decodings: 0 };
  const decode = () => {
    counts.decodings += 1;
    return structuredClone(POD);
  };
  return { counts, state: new StoredObject("default/a", undefined, 1, { decode, yieldsToJson }) };
}

describe("an encoded object", () => {
  it("is read from its JSON once that exists, which is then never released", () => {
    const { counts, state } = encoded(true);
    const { json } = state;
    state.releaseJson();
    expect(state.json).toBe(json);
    expect([state.readOnce(), counts.decodings]).toEqual([POD, 1]);
  });

  it("keeps no JSON if its encoding is smaller", () => {
    const { state } = encoded(false);
    expect(state.json).not.toBe(state.json);
  });

  it("is decoded once for all selectors", () => {
    const { counts, state } = encoded(true);
    const matches = (labels: string, fields: string) => isSelected(selectionOf(PODS, labels, fields), state);
    const found = [matches("app=web", ""), matches("app=db", ""), matches("", "spec.nodeName=n1")];
    expect([...found, matches("app", "spec.nodeName="), counts.decodings]).toEqual([true, false, true, false, 1]);
  });
});

it("shares only a few derived forms of an object, since one client can request dozens", () => {
  const state = new StoredObject("default/a", POD, 1);
  for (let key = 0; key < 5; key++) state.derived(key, () => "first");
  expect([4, 1, 0].map((key) => state.derived(key, () => "again"))).toEqual(["first", "first", "again"]);
});

it("only a label with required values selects an index", () => {
  const keyOf = (labels: string) => selectionOf(PODS, labels, "").label?.key;
  expect(["a!=x,b notin (x),c,!d", "a!=x,b=x", "a in (x,y)"].map(keyOf)).toEqual([undefined, "b", "a"]);
});

it("a write, the cache and lists share one state, which equals the stored object", async () => {
  const { pipeline, store, stop } = await startPipeline();
  const target = { resource: PODS as Resource, namespace: "default" };
  const { stored } = await pipeline.create(ADMIN, target, POD, {});
  expect((await pipeline.list(ADMIN, target, {})).items[0]).toBe(stored);
  const exact = { resourceVersion: String(await store.readRevision()), resourceVersionMatch: "Exact" } as const;
  expect((await pipeline.list(ADMIN, target, exact)).items[0]!.object).toEqual(stored!.object);
  await stop();
});
