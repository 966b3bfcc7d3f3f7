import type { HostRole } from "@trireme/pki";
import { Command, Option } from "commander";
import { type CheckResult, checkFacts } from "../doctor/checks.ts";
import { collectFacts } from "../doctor/facts.ts";
import { dataDirOption } from "./cluster-option.ts";

/** `doctor`: checks a machine before and after it joins a cluster. */
export function doctorCommand(): Command {
  return new Command("doctor")
    .description("check this machine: kernel, programs, ports, disk, clock, servers, certificates")
    .addOption(dataDirOption())
    .addOption(new Option("--role <role>", "the machine's intended role; default: both").choices(["server", "node"]))
    .addOption(new Option("--address <ip>", "the machine's intended address").env("TRIREME_ADDRESS"))
    .addHelpText("after", "\nThe exit code is 1 if any check fails. Warnings do not change it.")
    .action(async (options: { dataDir: string; role?: HostRole; address?: string }) => {
      const results = checkFacts(await collectFacts(options.dataDir, options.role, options.address));
      process.stdout.write(results.map(describe).join(""));
      if (results.some((result) => result.level === "fail")) process.exitCode = 1;
    });
}

function describe({ level, check, message, remedy }: CheckResult): string {
  const line = `${level.padEnd(5)} ${check.padEnd(28)} ${message}\n`;
  return remedy === undefined ? line : `${line}${" ".repeat(6)}-> ${remedy}\n`;
}
