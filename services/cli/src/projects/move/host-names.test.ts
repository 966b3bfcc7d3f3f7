import { Readable } from "node:stream";
import { expect, it } from "vitest";
import type { DockerContainer } from "../volumes/docker.ts";
import { checkingHostNames } from "./host-names.ts";

const ID = "0123456789ab";

function read(type: string, hostname: string, kept: readonly string[] = []): Promise<unknown[]> {
  const source = { name: "data", read: () => Readable.from([{ type, path: `mnesia/rabbit@${hostname}` }]) };
  const container = { hostname, labels: { "com.docker.compose.service": "queue" } } as unknown as DockerContainer;
  return Array.fromAsync(checkingHostNames(source, [container], kept).read(() => {}));
}

it("fails a move after which a service would not find its folder", async () => {
  await expect(read("directory", ID)).rejects.toThrow(`queue has data in mnesia/rabbit@${ID}`);
});

it("copies the folder of a name that stays, and a file such as a mail", async () => {
  expect(await read("directory", ID, [ID])).toHaveLength(1);
  expect(await read("directory", "chosen")).toHaveLength(1);
  expect(await read("file", ID)).toHaveLength(1);
});
