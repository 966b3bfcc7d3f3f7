import { MAX_MANIFEST_BYTES } from "@trireme/api";
import { expect, it } from "vitest";
import { parseYaml } from "./yaml-process.ts";

const userOf = (name: string) => ({ name, groups: [] });

it("serves users in turns, and limits the waiting texts of each", async () => {
  const order: string[] = [];
  const parse = (user: string): Promise<unknown> =>
    parseYaml("a: 1", userOf(user)).then(
      () => order.push(user),
      (thrown: { code: string }) => thrown.code,
    );
  const namespace = "system:serviceaccount:crowd:";
  const crowd = Array.from({ length: 8 }, (_, i) => parse(`${namespace}${i}`));
  const admin = parse("admin");
  const outcomes = await Promise.all([...crowd, admin]);
  expect(outcomes.filter((one) => one === "TooManyRequests")).toHaveLength(3);
  expect(order.map((user) => user.replace(namespace, ""))).toEqual(["0", "1", "admin", "2", "3", "4"]);
  expect(await parseYaml("a: 1\n---\nb: 2", userOf("admin"))).toMatchObject([{ value: { a: 1 } }, { value: { b: 2 } }]);
});

it("refuses a text whose aliases multiply it", async () => {
  const list = `x: &a [${"{},".repeat(50_000)}]`;
  const aliases = Array.from({ length: 99 }, (_, i) => `b${i}: *a`);
  const parsed = parseYaml([list, ...aliases].join("\n"), userOf("a"));
  await expect(parsed).rejects.toThrow("aliases make it too large");
});

it("parses a text of the size of the largest manifest", async () => {
  expect(await parseYaml(`a: ${"x".repeat(MAX_MANIFEST_BYTES - 3)}`, userOf("a"))).toHaveLength(1);
});
