import type { Command } from "commander";
import { expect, it } from "vitest";
import { ALIASES, canonicalArguments } from "./conventions.ts";
import { FIRST_SCREEN, fullHelp } from "./help.ts";
import { COMMAND_NAMES, FAMILIES, createProgram } from "./program.ts";

const canonical = (line: string): string => canonicalArguments(line.split(" "), COMMAND_NAMES).join(" ");
const namesOf = (commands: readonly Command[]): string[] => commands.map((one) => one.name()).toSorted();

it("lists the names of all commands", async () => {
  for (const { names, load } of FAMILIES) expect(namesOf(await load())).toEqual(names.toSorted());
});

it("loads the requested command, its noun, or all commands", async () => {
  const loaded = async (...args: string[]) => (await createProgram(args)).commands;
  expect(namesOf(await loaded("down"))).toEqual(["down"]);
  expect(namesOf(await loaded("server"))).toEqual(["agent", "server"]);
  expect(namesOf((await loaded("cluster", "set"))[0]!.commands)).toEqual(["set"]);
  expect(namesOf((await loaded("cluster", "--help"))[0]!.commands)).toEqual(expect.arrayContaining(["set", "create"]));
  expect(await loaded("--help")).toEqual([]);
  expect(namesOf(await loaded("statsu"))).toEqual(COMMAND_NAMES.toSorted());
});

it("has a first screen of at most 45 lines, and lists each command once in the full help", async () => {
  const program = await createProgram();
  const lines = program.helpInformation().trimEnd().split("\n");
  expect(lines.length).toBeLessThanOrEqual(45);
  expect(COMMAND_NAMES).toEqual(expect.arrayContaining(Object.values(FIRST_SCREEN).flatMap(Object.keys)));
  const listed = fullHelp(program).match(/(?<=^ {2})[a-z][a-z-]+/gm)!;
  expect(listed.toSorted()).toEqual(COMMAND_NAMES.filter((name) => !name.startsWith("__")).toSorted());
});

it("maps each short name to a command", async () => {
  for (const words of Object.values(ALIASES)) {
    const [noun, verb] = words.split(" ");
    const [command] = (await createProgram(words.split(" "))).commands;
    expect(command!.name()).toBe(noun);
    if (verb !== undefined) expect(namesOf(command!.commands)).toContain(verb);
  }
  expect(canonical("host kill node1")).toBe("local kill node1");
  expect(canonical("--cluster a drain node1")).toBe("node drain node1 --cluster a");
  expect(canonical("help token create")).toBe("cluster token create --help");
  expect(canonical("exec web host")).toBe("exec web host");
});

it("takes no subcommand of backup for the file of a cluster backup", async () => {
  const verbs = (await createProgram(["backup"])).commands[0]!.commands.flatMap((one) => [
    one.name(),
    ...one.aliases(),
  ]);
  for (const line of [...verbs.map((verb) => `backup ${verb}`), "backup", "backup --help", "backup --cluster a now"])
    expect(canonical(line)).toBe(line);
  for (const line of ["backup state.tar", "backup recovery-key --new", "backup --data-dir=/data/"])
    expect(canonical(line)).toBe(`cluster ${line}`);
});

it("maps the command lines of compose", () => {
  expect(canonical("compose -f a -f b up -d")).toBe("up --as-compose --file a --file b -d");
  expect(canonical("compose -p shop logs -f web")).toBe("logs -f web --project-name shop");
  expect(canonical("compose -f a convert")).toBe("compose convert --file a");
  expect(canonical("compose --help")).toBe("compose --help");
  for (const line of ["compose create", "compose kill", "kill"])
    expect(() => canonical(line)).toThrow("docker compose");
});

it("advises `tri up` for `tri deploy`", async () => {
  await expect(async () => canonical("-p shop deploy")).rejects.toMatchObject({ problems: [{ fix: "use `tri up`" }] });
});
