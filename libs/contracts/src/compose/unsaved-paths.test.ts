import type { Pod } from "@trireme/api";
import { expect, it } from "vitest";
import { unsavedPaths } from "./unsaved-paths.ts";

it("reads the arguments of a pod once, and not for each of its volumes", () => {
  let reads = 0;
  const init = {
    name: "init",
    get args() {
      reads += 1;
      return [];
    },
  };
  const volumes = Array.from({ length: 1000 }, (_, i) => ({ name: `v${i}`, emptyDir: {} }));
  const containers = [{ name: "web", volumeMounts: [{ name: "v7", mountPath: "/data" }] }];
  const pod: Pod = { metadata: { name: "web" }, spec: { containers, initContainers: [init], volumes } };
  expect(unsavedPaths(pod)).toEqual([{ service: "web", path: "/data" }]);
  expect(reads).toBe(1);
});
