import { createCa } from "@trireme/pki";
import { expect, it } from "vitest";
import { checkIdentity, reservedIn } from "./reserved.ts";

it("permits a loopback address only to a server among servers on loopback", async () => {
  const none = { first: 0, size: 0 };
  const reserved = reservedIn({ services: none, pods: none }, (await createCa("ca")).cert);
  const join = (role: "server" | "node", address: string, first: string) => () =>
    checkIdentity({ name: "b", role, address }, [{ name: "a", role: "server", address: first, hostId: "a" }], reserved);
  expect(join("server", "127.30.1.12", "127.30.1.11")).not.toThrow();
  expect(join("node", "127.30.1.12", "127.30.1.11")).toThrow("loopback");
  expect(join("server", "127.30.1.12", "10.0.0.1")).toThrow("loopback");
  expect(join("server", "169.254.0.1", "127.30.1.11")).toThrow("link-local");
});
