import {
  DAEMONSETS,
  type KubeObject,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  RESOURCES,
  groupResource,
} from "@trireme/api";
import { expect, it } from "vitest";
import { prepareForCreate } from "../preparation.ts";
import { STRATEGIES, strategyFor } from "./strategies.ts";

it("has strategies only for resources that exist", () => {
  expect(RESOURCES.map(groupResource)).toEqual(expect.arrayContaining([...STRATEGIES.keys()]));
});

it("counts the changes of a DaemonSet's template", () => {
  const set = (hostname: string) => ({ metadata: { name: "a" }, spec: { template: { spec: { hostname } } } });
  const count = ({ metadata }: KubeObject) => metadata.annotations?.["deprecated.daemonset.template.generation"];
  const created = prepareForCreate(DAEMONSETS, set("a"), 0);
  const updates = ["a", "b"].map((name) => strategyFor(DAEMONSETS).prepareForUpdate!(set(name), created, 0));
  expect([created, ...updates].map(count)).toEqual(["1", "1", "2"]);
});

it("records when the phase of a PersistentVolume changes", () => {
  const created = prepareForCreate(PERSISTENTVOLUMES, { metadata: { name: "a" } }, 0);
  const times = ["Pending", "Bound"].map((phase) => {
    const next = { ...created, status: { phase } };
    return (strategyFor(PERSISTENTVOLUMES).prepareForUpdate!(next, created, 1000) as PersistentVolume).status
      ?.lastPhaseTransitionTime;
  });
  expect(times).toEqual(["1970-01-01T00:00:00Z", "1970-01-01T00:00:01Z"]);
});
