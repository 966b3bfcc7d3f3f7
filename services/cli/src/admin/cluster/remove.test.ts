import { hostRecordName } from "@trireme/pki";
import { expect, it } from "vitest";
import { cliError } from "../../shared/errors/problem.ts";
import { leave, uninstallScript } from "./remove.ts";
import type { Remote } from "./ssh.ts";

/** Lets the node b leave through a server whose command fails, and which then lists these machines. */
function leaveWith(error: Error, ...names: string[]) {
  const data = { role: "node", address: "10.0.0.2" };
  const items = names.map((name) => ({ metadata: { name: hostRecordName(name) }, data }));
  const run = async (script: string): Promise<string> => {
    if (script.includes("tri node remove")) throw error;
    return JSON.stringify({ items });
  };
  return leave({ run } as unknown as Remote, { name: "b", role: "node" }, { force: true });
}

it("goes on after a removal that has left a pod behind, and returns that problem", async () => {
  const kept = cliError("conflict", "these pods of b remain");
  expect(await leaveWith(kept, "a")).toMatchObject([{ message: "these pods of b remain" }]);
  expect(await leaveWith(cliError("not-found", "no node b"), "a")).toEqual([]);
});

it("stops if the removal was refused or has not finished", async () => {
  await expect(leaveWith(cliError("conflict", "refused"), "a", "b")).rejects.toThrow("refused");
  await expect(leaveWith(cliError("remote-failed", "still in the store"), "a")).rejects.toThrow("still in the store");
});

it.each([true, false])("deletes a machine's data only with --purge (installed: %s)", (isInstalled) => {
  expect(uninstallScript(isInstalled, {})).not.toMatch(/--purge|rm /);
  expect(uninstallScript(isInstalled, { purge: true })).toMatch(/--purge|rm /);
});
