import { expect, it } from "vitest";
import { SessionKeys } from "./session-keys.ts";

const stored = { name: "name", content: Buffer.from("content") };

it("opens a stored key once for each holder, content and password", async () => {
  const keys = new SessionKeys();
  let opened = 0;
  const open = async (): Promise<string> => `master key ${++opened}`;
  const first = await keys.get("a", stored, "secret", open);
  expect(await keys.get("a", stored, "secret", open)).toBe(first);
  await keys.get("b", stored, "secret", open);
  await keys.get("a", { ...stored, content: Buffer.from("damaged") }, "secret", open);
  await keys.get("a", stored, "other", open);
  expect(opened).toBe(4);
});

it("does not remember that a repository could not be opened", async () => {
  const keys = new SessionKeys();
  expect(await keys.get("a", stored, "secret", async () => undefined)).toBeUndefined();
  expect(await keys.get("a", stored, "secret", async () => "master key")).toBeDefined();
});
