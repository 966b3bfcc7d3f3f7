import type { Pod } from "@trireme/api";
import { ONE_OFF } from "@trireme/extensions";
import { expect, it } from "vitest";
import { claim } from "../shared/ownership.ts";
import { endpointGroups } from "./pod-endpoints.ts";

const pod: Pod = {
  metadata: { name: "web-run", labels: { app: "web", [ONE_OFF]: "1" } },
  spec: { containers: [] },
  status: { podIP: "10.244.0.5" },
};

it.each([
  [{ app: "web" }, false],
  [{ [ONE_OFF]: "1" }, true],
])("publishes a pod of tri run only in its own Service: %j", (selector, ready) => {
  const service = { metadata: { name: "web" }, spec: { selector, publishNotReadyAddresses: true } };
  const { groups } = endpointGroups({ service, pods: [pod], nodeOf: () => undefined, now: 0 });
  expect(groups).toMatchObject([{ endpoints: [{ conditions: { ready } }] }]);
});

it("lets no workload adopt a pod of tri run", () => {
  expect(claim({ metadata: { name: "web" } }, { matchLabels: { app: "web" } }, [pod]).adopt).toEqual([]);
});
