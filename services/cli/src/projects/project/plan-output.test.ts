import { DEPLOYMENTS, NAMESPACES, type Resource } from "@trireme/api";
import { COMPOSE_MANAGER } from "@trireme/contracts";
import { expect, it, onTestFinished, vi } from "vitest";
import { printPlan } from "./plan-output.ts";

function deployment(name: string, ...containers: string[]) {
  const template = { metadata: {}, spec: { containers: containers.map((one) => ({ name: one, image: one })) } };
  const metadata = { name, namespace: "shop", uid: name };
  return { apiVersion: "apps/v1", kind: "Deployment", metadata, spec: { template } };
}

function unchanged(resource: unknown, object: object, live = object) {
  const manifest = { resource, object, fieldManager: COMPOSE_MANAGER };
  return { manifest, object, before: live, after: live, result: "unchanged" } as never;
}

it("the plan of an unchanged file shows the containers and workloads that a user has added", async () => {
  const write = vi.spyOn(process.stdout, "write").mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  const live = deployment("web", "web", "miner");
  const items = [live, deployment("extra", "miner")];
  const resource = ({ kind }: Resource) => ({ list: async () => ({ items: kind === "Deployment" ? items : [] }) });
  const changes = [
    unchanged(NAMESPACES, { kind: "Namespace", metadata: { name: "shop" } }),
    unchanged(DEPLOYMENTS, deployment("web", "web"), live),
  ];
  await printPlan({ resource } as never, { changes, plan: { changes, differences: [] } as never });
  expect(write.mock.calls.join()).toMatch(/container miner is not in the file[^]*deployment extra/);
});

it.each([false, true])("a plan does not call unbuilt code unchanged (as manifests: %s)", async (asManifests) => {
  const write = vi.spyOn(process.stdout, "write").mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  await printPlan({} as never, { changes: [], unbuilt: ["web"] }, asManifests);
  expect(write.mock.calls.join()).toBe("web: may change, since a plan does not build its image\n");
});
