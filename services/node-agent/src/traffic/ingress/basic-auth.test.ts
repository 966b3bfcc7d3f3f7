import type { IngressTarget } from "@trireme/contracts";
import { expect, it } from "vitest";
import { userListsOf } from "./basic-auth.ts";

const target = (namespace: string, secret: string) =>
  ({ name: `${namespace}/${secret}`, options: { hasLogins: true }, users: { namespace, secret } }) as IngressTarget;

it("parses at most 32 KiB of users for each namespace, however few of them are distinct", () => {
  const targets = [target("greedy", "a"), target("greedy", "b"), target("other", "a")];
  const line = `a:${"b".repeat(100)}\n`;
  const lists = userListsOf(targets, () => ({ LOGIN: Buffer.from(line.repeat(200)) }));
  expect([...lists.keys()]).toEqual(["greedy/a", "other/a"]);
});
