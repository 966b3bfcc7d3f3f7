import { DATA_DIR, type HostFile, firstServerFile } from "@trireme/machine";
import { expect, it } from "vitest";
import { moveCommands } from "./move.ts";

const server = firstServerFile({ name: "s1", address: "10.0.0.1" }, "trireme");
const commands = (file: HostFile, count: number): string =>
  moveCommands(
    { dir: DATA_DIR, address: "10.0.0.9" },
    file,
    Array.from({ length: count }, (_, i) => ({ name: `s${i + 1}`, address: `10.0.0.${i + 1}` })),
  );

it("moves a node, an only server and one of three with one command", () => {
  expect(commands({ ...server, name: "n", role: "node" }, 2)).toBe("tri agent --address 10.0.0.9 --install");
  for (const count of [1, 3]) expect(commands(server, count)).toBe("tri server --address 10.0.0.9 --install");
});

it("recovers the other one of two servers first, because it cannot create a token without a majority", () => {
  expect(commands(server, 2)).toMatch(
    /^on s2.*: tri server recover\non s2: tri cluster token create --role server\n.*\n.*--join https:\/\/10.0.0.2:6443/,
  );
});
