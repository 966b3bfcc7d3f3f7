import { Command, Option } from "commander";
import { expect, it } from "vitest";
import { complete } from "./complete.ts";

const program = new Command("tri");
program.command("logs").argument("[apps...]").option("-n, --namespace <name>").option("-f, --follow");
program.command("backup").argument("[file]").command("recovery-key");
program
  .command("up")
  .option("-f, --file <file>")
  .addOption(new Option("--mode <mode>").choices(["plain", "json"]));
program.command("__complete", { hidden: true });

it.each([
  ["", "logs backup up help"],
  ["help l", "logs"],
  ["logs --f", "--follow"],
  ["logs -f ", "apps@default"],
  ["logs -n shop web ", "apps@shop"],
  ["logs -nshop ", "apps@shop"],
  ["logs --namespace=shop ", "apps@shop"],
  ["logs web -- ", ""],
  ["up -f ", ":files"],
  ["up --mode ", "plain json"],
  ["up --mode=j", "--mode=json"],
  ["backup rec", "recovery-key"],
  ["backup /t", ":files"],
  ["unknown ", ""],
])("completes %j", async (line, expected) => {
  const found = await complete(program, line.split(" "), async ({ name, options }) => [
    `${name}@${options.namespace ?? "default"}`,
  ]);
  expect(found.map((one) => one.split("\t")[0]).join(" ")).toBe(expected);
});
