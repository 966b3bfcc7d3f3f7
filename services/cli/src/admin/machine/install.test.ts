import { join } from "node:path";
import type { HostFile, Machine } from "@trireme/machine";
import { expect, it } from "vitest";
import { checkNewNode } from "./defaults.ts";
import { environmentFile, serviceEnvironment, unitsOf } from "./install.ts";
import { checkIdentity } from "./prepare.ts";
import { acmeSettings } from "./settings.ts";

const ROOT = join(import.meta.dirname, "../../../../..");
const server: Machine = { name: "one", role: "server", address: "10.0.0.11", dir: "/data", cgroup: "/trireme" };

it("installs units for this checkout, which leave the containers of a server's node running", () => {
  const unit = "/etc/systemd/system/trireme-server.service";
  const units = unitsOf({ ...server, withNode: true }, ROOT);
  expect(units.get(unit)).toContain(`ExecStart=${ROOT}/tri server\n`);
  expect(units.get(`${unit}.d/with-node.conf`)).toContain("KillMode=process");
  expect(unitsOf(server, ROOT).has(`${unit}.d/with-node.conf`)).toBe(false);
});

it("exempts the units from needrestart, only if the machine has it", () => {
  const path = "/etc/needrestart/conf.d/trireme.conf";
  expect(unitsOf(server, ROOT, true).get(path)).toContain("override_rc");
  expect(unitsOf(server, ROOT, false).has(path)).toBe(false);
});

it("does not store the join token", () => {
  const env = serviceEnvironment(server, { PATH: "/bin", TRIREME_TOKEN: "secret" });
  expect(env).toEqual({ PATH: "/bin", TRIREME_DATA_DIR: "/data", TRIREME_CGROUP: "/trireme" });
});

it("configures an issuer only on request, and rejects invalid options", () => {
  expect(acmeSettings({})).toEqual({});
  expect(acmeSettings({ acmeEmail: "a@example.com" })["ingress.acme-directory"]).toContain("letsencrypt");
  expect(() => acmeSettings({ acmeEmail: "nobody" })).toThrow(/--acme-email.*e-mail address/);
});

it("rejects a name or an address whose certificate could not be renewed", () => {
  expect(() => checkNewNode("localhost", "10.0.0.11")).toThrow("cannot be the name");
  expect(() => checkNewNode("one", "127.0.0.1")).toThrow("is not an address");
});

it("keeps the lines that were added to the environment file, except for stored options", () => {
  const previous = 'PATH="/old"\n# Added by hand.\nTZ=UTC\nTRIREME_ADDRESS=10.0.0.9\n';
  const text = environmentFile(previous, { PATH: "/bin" });
  expect(text).toBe('PATH="/bin"\n# Added by hand.\nTZ=UTC\n');
  expect(environmentFile(text, { PATH: "/bin" })).toBe(text);
});

it("rejects another role or cluster name for an existing machine", () => {
  const file = { name: "one", role: "server", cluster: "shop" } as HostFile;
  for (const cluster of [undefined, "shop"]) expect(() => checkIdentity(server, file, cluster)).not.toThrow();
  expect(() => checkIdentity(server, file, "other")).toThrow("name is shop and cannot be changed");
  expect(() => checkIdentity({ ...server, role: "node" }, file, undefined)).toThrow('server "one", not to a node');
});
