import { expect, it } from "vitest";
import { LOCAL_PATH_PROVISIONER, localPathClassName } from "./local-path.ts";

it.each([
  ["local-path", LOCAL_PATH_PROVISIONER, "local-path"],
  ["local-path", "rancher.io/local-path", "trireme-local-path"],
  ["disks", "csi.hetzner.cloud", "local-path"],
])("beside the class %s of %s, the built-in class is %s", (name, provisioner, expected) => {
  expect(localPathClassName([{ metadata: { name }, provisioner }])).toBe(expected);
});
