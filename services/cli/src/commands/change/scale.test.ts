import { DEPLOYMENTS } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { NAME_LABEL, PART_OF_LABEL, TASK_MARKER } from "@trireme/contracts";
import { expect, it, onTestFinished, vi } from "vitest";
import type { Target } from "../../kubectl/objects/resolve.ts";
import type { Scope } from "../../kubectl/objects/scope.ts";
import { scale } from "./scale.ts";

const metadata = { name: "web", namespace: "shop", labels: { [NAME_LABEL]: "web", [PART_OF_LABEL]: "shop" } };
const autoscaler = { metadata, spec: { scaleTargetRef: { kind: "Deployment", name: "web" }, maxReplicas: 5 } };
const range = (spec: object) => ({ HorizontalPodAutoscaler: { spec } });
const size = (replicas: number) => ({ Deployment: [{ op: "add", path: "/spec", value: { replicas } }] });

it.each([
  [4, 2, range({ minReplicas: 2 }), "scaled to at least 2, and with the load up to 5"],
  [4, 5, range({ minReplicas: 5 }), "scaled to 5, until"],
  [4, 8, range({ minReplicas: 8, maxReplicas: 8 }), "scaled to 8, until"],
  [0, 2, { ...range({ minReplicas: 2 }), ...size(2) }, "scaled to at least 2"],
  [4, 0, size(0), "scaled"],
])("scales a service with autoscale from %d to %d", async (current, replicas, expected, text) => {
  const write = vi.spyOn(process.stdout, "write").mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  const patches: Record<string, unknown> = {};
  const resource = ({ kind }: { kind: string }) => ({
    list: async () => ({ items: [autoscaler] }),
    patch: async (_name: string, { body }: { body: unknown }) => (patches[kind] = body),
  });
  const object = { metadata, spec: { replicas: current, template: { metadata: { annotations: TASK_MARKER } } } };
  const target = { resource: DEPLOYMENTS, object } as unknown as Target;
  await scale({ client: { resource } } as unknown as Scope, { target, replicas }, []);
  expect(patches).toEqual(expected);
  expect(write.mock.calls.join()).toContain(text);
});

it("names the service, and no kind, if the cluster refuses", async () => {
  const details = { kind: "deployments", name: "web" };
  const refusal = new TriremeError("Forbidden", 'deployments.apps "web" is forbidden: why', { details, fix: "how" });
  const resource = () => ({ list: async () => ({ items: [] }), patch: () => Promise.reject(refusal) });
  const object = { metadata, spec: { template: { metadata: { annotations: TASK_MARKER } } } };
  const change = { target: { resource: DEPLOYMENTS, object } as unknown as Target, replicas: 2 };
  const thrown = await scale({ client: { resource } } as unknown as Scope, change, []).catch((error) => error);
  expect(thrown.problems).toEqual([{ id: "policy-denied", message: "web is not scaled: why", fix: "how" }]);
});
