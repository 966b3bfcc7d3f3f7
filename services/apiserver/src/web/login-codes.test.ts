import { ManualClock } from "@trireme/base";
import { createMemoryStore, prefixEnd } from "@trireme/store-client";
import { expect, it } from "vitest";
import { LoginCodes } from "./login-codes.ts";

function setUp() {
  const store = createMemoryStore();
  const clock = new ManualClock();
  const first = new LoginCodes(store, clock);
  const second = new LoginCodes(store, clock);
  const create = async (name: string): Promise<string> => {
    const grant = { user: { name, groups: [] }, expiresAt: clock.now() + 3_600_000 };
    return (await first.create(grant, new AbortController().signal)).code;
  };
  const stored = async () => (await store.range({ key: "/logins/", rangeEnd: prefixEnd("/logins/") })).kvs;
  return { clock, first, second, create, stored };
}

it("redeems a code at one of two servers, and does not store it", async () => {
  const { first, second, create, stored } = setUp();
  const code = await create("alice");
  expect((await stored()).map(({ key, value }) => key + Buffer.from(value).toString()).join()).not.toContain(code);
  const grants = await Promise.all([second.redeem(code), first.redeem(code)]);
  expect(grants.flatMap((grant) => grant?.user.name ?? [])).toEqual(["alice"]);
  expect(await stored()).toEqual([]);
});

it("limits the codes of a user, and deletes expired ones", async () => {
  const { clock, first, create, stored } = setUp();
  const results = await Promise.allSettled(Array.from({ length: 25 }, () => create("alice")));
  expect(results.filter(({ status }) => status === "fulfilled")).toHaveLength(20);
  const code = await create("bob");
  clock.advance(5 * 60_000);
  expect(await first.redeem(code)).toBeUndefined();
  await create("alice");
  expect(await stored()).toHaveLength(1);
});
