import { expect, it, vi } from "vitest";
import { downCommand } from "./down.ts";

const machine = vi.hoisted(() => ({ hasLocal: false, current: "", deletedIn: "" }));
vi.mock("../../local/state.ts", () => ({
  requireReadable: vi.fn(),
  findCluster: () => (machine.hasLocal ? {} : undefined),
}));
vi.mock("../../local/down.ts", () => ({}));
vi.mock("../../local/guards.ts", () => ({}));
vi.mock("../../local/api.ts", () => ({ localClusterAt: (name: string) => ({ name }) }));
vi.mock("../options/scope-options.ts", () => ({
  inScope: ({ cluster, context }: Record<string, string>, work: (scope: object) => unknown) =>
    work({ namespace: "default", client: { currentServer: cluster ?? context ?? machine.current } }),
}));
vi.mock("../change/delete.ts", () => ({
  deleteFiles: ({ client }: { client: { currentServer: string } }) => (machine.deletedIn = client.currentServer),
}));

async function down(hasLocal: boolean, current: string, ...flags: string[]): Promise<string> {
  vi.stubEnv("TRIREME_CLUSTER", undefined);
  Object.assign(machine, { hasLocal, current, deletedIn: "" });
  await downCommand().parseAsync(["-f", "compose.yaml", ...flags], { from: "user" });
  return machine.deletedIn;
}

it("removes a project only if its cluster is unambiguous", async () => {
  expect(await down(false, "production")).toBe("production");
  expect(await down(true, "local")).toBe("local");
  expect(await down(true, "production", "--cluster", "local")).toBe("local");
  expect(await down(true, "local", "--context", "production")).toBe("production");
  await expect(down(true, "production")).rejects.toThrow("local cluster or in the cluster at production");
});
