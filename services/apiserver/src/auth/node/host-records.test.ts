import { type HostRole, STORAGE_FORMAT, serverOlderThan } from "@trireme/pki";
import { expect, it } from "vitest";
import { hostObject } from "./host-records.ts";

function host(name: string, role: HostRole, data = {}) {
  const object = hostObject({ name, role, address: "10.0.0.2", hostId: name }, 0);
  return { ...object, data: { ...object.data, ...data } };
}

it("names a server that has not reported a storage format", () => {
  const hosts = [host("node", "node"), host("running", "server", { storageFormat: String(STORAGE_FORMAT) })];
  expect(serverOlderThan(STORAGE_FORMAT, hosts)).toBeUndefined();
  expect(serverOlderThan(STORAGE_FORMAT + 1, hosts)).toBe("running");
  expect(serverOlderThan(STORAGE_FORMAT, [...hosts, host("joining", "server")])).toBe("joining");
});
