import type { ApiClient } from "@trireme/client";
import { afterEach, expect, it, vi } from "vitest";
import { revokeCredentials } from "./credentials.ts";

const mocks = vi.hoisted(() => ({ lines: [] as string[] }));
vi.mock("./accounts.ts", () => ({ listUsers: () => [{ name: "alice", project: "shop" }] }));
vi.mock("../../kubectl/objects/output.ts", () => {
  const print = (line: string): number => mocks.lines.push(line);
  return { printLine: print, printNote: print };
});
afterEach(() => void mocks.lines.splice(0));

async function revoke(target: string, force: boolean, items: readonly object[] = []): Promise<string> {
  const raw = () => ({ status: 200, body: Buffer.from(JSON.stringify({ items, problems: [] })) });
  await revokeCredentials({ raw } as unknown as ApiClient, target, force);
  return mocks.lines.join("\n");
}

it.each([false, true])(
  "refuses the user of a project, whose kubeconfig would stay valid (force: %s)",
  async (force) => {
    await expect(revoke("alice", force)).rejects.toMatchObject({
      problems: [{ fix: "run `tri user remove alice`" }],
    });
  },
);

it("warns if the user of a project has the name of a revoked certificate", async () => {
  expect(await revoke("alice", false, [{ user: "alice", kind: "certificate" }])).toContain("`tri user remove alice`");
});

it("warns that a forced revocation has matched nothing, as for a mistyped ID", async () => {
  expect(await revoke("f28178", true)).toContain("warning: no credential in use");
});

it("advises a new kubeconfig after an administrator's certificate is revoked by its ID", async () => {
  const items = [{ user: "admin", kind: "certificate", id: "f28178" }];
  expect(await revoke("f28178", false, items)).toContain("`tri cluster kubeconfig --renew`");
});
