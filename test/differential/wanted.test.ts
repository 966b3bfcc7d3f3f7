import { expect, it } from "vitest";
import type { Service } from "./project.ts";
import type { Step } from "./scenario.ts";
import { type Facts, compare, isWantedRefusal } from "./wanted.ts";

const file: Service[] = [
  { id: 0, name: "db", value: 0, features: ["volume", "file"] },
  { id: 1, name: "web", value: 0, features: [] },
];
const state = { file, deployed: file.map((one) => ({ ...one, from: { file, content: 0 } })), content: 1 };

const differing = (docker: Facts, trireme: Facts, action: "up" | "stop" = "up"): string[] =>
  compare(docker, trireme, state, { do: action, project: 0 }).map(({ service }) => service);

it("reports a fact that either side lacks", () => {
  expect(differing({ "db running": "yes" }, { "web running": "yes" })).toEqual(["db", "web"]);
});

it("accepts a wanted difference only in its direction, for its step and for its services", () => {
  expect(differing({ "db kept-files": "yes" }, { "db kept-files": "no" })).toEqual([]);
  expect(differing({ "db kept-files": "no" }, { "db kept-files": "yes" })).toEqual(["db"]);
  const earlier = { "db started": "earlier", "web started": "earlier" };
  const now = { "db started": "now", "web started": "now" };
  expect(differing(earlier, now)).toEqual(["web"]);
  expect(differing(earlier, now, "stop")).toEqual(["db", "web"]);
});

it("accepts a refusal only for its reason", () => {
  const step: Step = { do: "scale", replicas: 2, project: 0, service: 0 };
  expect(isWantedRefusal("writers: many", state, step)).toBe(true);
  expect(isWantedRefusal("timeout", state, step)).toBe(false);
  expect(isWantedRefusal("writers: many", state, { ...step, service: 1 })).toBe(false);
});
