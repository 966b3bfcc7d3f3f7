import { expect, it, vi } from "vitest";
import { deleteCommand } from "./delete.ts";

const inScope = vi.hoisted(() => vi.fn(async (_options: { namespace?: string }) => {}));
vi.mock("../options/scope-options.ts", async (original) => ({ ...(await original<object>()), inScope }));

/** Returns the namespace in which a command line would delete. */
async function namespaceFor(...args: string[]): Promise<string | undefined> {
  inScope.mockClear();
  await deleteCommand().parseAsync(args, { from: "user" });
  return inScope.mock.calls[0]![0].namespace;
}

it("deletes named objects in the namespace of the project that -p names", async () => {
  expect(await namespaceFor("pvc", "data", "-p", "my_shop")).toBe("my-shop");
  expect(await namespaceFor("pvc", "data", "-n", "blog")).toBe("blog");
});

it("leaves the project of -f to the file's reader", async () => {
  expect(await namespaceFor("-f", "compose.yaml", "-p", "shop")).toBeUndefined();
});

it.each([
  [["-p", ""], "must not be empty"],
  [["-p", "shop", "-n", "blog"], "either -n or -p"],
])("deletes nothing with %j", async (args, message) => {
  await expect(namespaceFor("pvc", "data", ...args)).rejects.toThrow(message);
  expect(inScope).not.toHaveBeenCalled();
});
