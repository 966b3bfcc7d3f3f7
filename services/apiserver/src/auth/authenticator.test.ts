import { ManualClock } from "@trireme/base";
import { projectUser } from "@trireme/contracts";
import { ConnectionGuard } from "@trireme/overload";
import { silentLogger } from "@trireme/telemetry";
import { fakeTlsSocket } from "@trireme/fixtures";
import { expect, it } from "vitest";
import { Authenticator } from "./authenticator.ts";
import type { TokenAuthority } from "./tokens/token-authority.ts";

it("limits the connections of all ServiceAccounts of a namespace together", async () => {
  const guard = new ConnectionGuard({ unauthenticated: 100, authenticated: 100, perUser: 3 });
  const tokens = { authenticate: async (name: string) => ({ user: { name, groups: [] } }) };
  const authenticator = new Authenticator(
    tokens as unknown as TokenAuthority,
    () => {},
    guard,
    new ManualClock(),
    silentLogger,
  );
  const open = new Set<string>();
  let port = 1000;
  const connect = async (user: string): Promise<void> => {
    const address = { remoteAddress: "10.0.0.1", remotePort: port++, localAddress: "10.0.0.2", localPort: 1 };
    guard.accept({ ...address, once: () => {}, destroy: () => open.delete(user) });
    open.add(user);
    await authenticator.userOf(Object.assign(fakeTlsSocket(), address), `Bearer ${user}`);
  };
  for (let i = 0; i < 5; i++) await connect(`system:serviceaccount:team:robot${i}`);
  await connect("alice");
  expect(open.size).toBe(4);
  expect(open).toContain("alice");
});

it.each([
  ["token", undefined],
  ["certificate", { subject: { CN: projectUser("shop") } }],
])("rejects a %s for the user of a project", async (_, certificate) => {
  const guard = new ConnectionGuard({ unauthenticated: 1, authenticated: 1, perUser: 1 });
  const tokens = { authenticate: async (name: string) => ({ user: { name, groups: [] } }) };
  const authenticator = new Authenticator(
    tokens as unknown as TokenAuthority,
    () => {},
    guard,
    new ManualClock(),
    silentLogger,
  );
  const socket = fakeTlsSocket(certificate);
  await expect(authenticator.userOf(socket, `Bearer ${projectUser("shop")}`)).rejects.toThrow("is reserved");
});
