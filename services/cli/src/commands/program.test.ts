import { join } from "node:path";
import { expect, it, vi } from "vitest";
import { FAMILIES, createProgram } from "./program.ts";

it("lists the names of all commands", async () => {
  for (const { names, load } of FAMILIES) {
    expect((await load()).map((command) => command.name()).toSorted()).toEqual(names.toSorted());
  }
});

it("loads the requested command, or all commands", async () => {
  const named = async (word?: string): Promise<string[]> =>
    (await createProgram(word)).commands.map((command) => command.name());
  expect(await named("down")).toEqual(["down"]);
  expect(await named("server")).toEqual(["server", "agent"]);
  const all = FAMILIES.flatMap(({ names }) => names).toSorted();
  for (const word of ["help", "--help", "statsu", undefined]) expect((await named(word)).toSorted()).toEqual(all);
});

it("the tri script prints the current help of bench", async () => {
  vi.stubEnv("TRIREME_ROOT", join(import.meta.dirname, "../../../.."));
  let help = "";
  const command = (await createProgram("bench")).commands.find((one) => one.name() === "bench")!;
  command.configureOutput({ writeOut: (text) => (help += text), getOutHelpWidth: () => 100 }).outputHelp();
  await expect(help).toMatchFileSnapshot("../../help/bench.txt");
});
