import { expect, it } from "vitest";
import { serviceProblem } from "./watched.ts";

it.each([
  ["exec /app: exec format error", "wrong-architecture"],
  ["connection refused", "not-ready"],
])("classifies a service whose log ends with %s", (line, id) => {
  const workload = { kind: "Deployment", metadata: { name: "web", namespace: "shop" } };
  const watched = { workload, state: { status: "exited" }, log: [line] };
  expect(serviceProblem(watched as never, false, false).id).toBe(id);
});
