import { expect, it } from "vitest";
import { uninstallScript } from "./remove.ts";

it.each([true, false])("deletes a machine's data only with --purge (installed: %s)", (isInstalled) => {
  expect(uninstallScript(isInstalled, {})).not.toMatch(/--purge|rm /);
  expect(uninstallScript(isInstalled, { purge: true })).toMatch(/--purge|rm /);
});
