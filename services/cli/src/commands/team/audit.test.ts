import type { ApiClient } from "@trireme/client";
import { expect, it, vi } from "vitest";
import { auditCommand } from "./audit.ts";

const mocks = vi.hoisted(() => ({ raw: vi.fn<ApiClient["raw"]>(), printNote: vi.fn<(note: string) => void>() }));
vi.mock("@trireme/client", async (original) => ({ ...(await original<object>()), discoverResources: () => [] }));
vi.mock("../../kubectl/objects/output.ts", () => ({ printNote: mocks.printNote }));
vi.mock("../options/access-options.ts", () => ({
  withAccess: (command: unknown) => command,
  asAdministrator: (_: unknown, work: (access: object) => unknown) => work({ client: mocks }),
}));

it.each([
  ["secret", "secrets", false],
  ["po/exec", "pods/exec", false],
  ["revocations", "revocations", false],
  ["images", "images", false],
  ["sekrets", "sekrets", true],
])("`tri cluster audit %s` searches for %s (warning: %s)", async (typed, searched, isUnknown) => {
  mocks.printNote.mockClear();
  mocks.raw.mockResolvedValue({ status: 200, headers: {}, body: Buffer.from('{"events":[],"problems":[]}') });
  await auditCommand().parseAsync([typed], { from: "user" });
  expect(mocks.raw.mock.lastCall?.[1]).toMatch(new RegExp(`resource=${encodeURIComponent(searched)}$`));
  expect(mocks.printNote.mock.calls.some(([note]) => note.startsWith("warning"))).toBe(isUnknown);
});
