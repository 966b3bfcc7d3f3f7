import { TriremeError } from "@trireme/base";
import { Command } from "commander";
import { repoRoot } from "../../machine/programs.ts";
import { type SuiteResult, summary } from "../../testing/results.ts";
import { SUITES, benchmarks, runBenchmark, runSuites, startDownloads, suiteOf } from "../../testing/suites.ts";
import { selectSuites } from "../../testing/tiers.ts";
import { profileCommand } from "./profile.ts";
import { manCommand, releaseCommand } from "./release.ts";

/** Returns the commands for Trireme developers: `test`, `bench` and `dev`. */
export function developCommands(createProgram: () => Promise<Command>): Command[] {
  return [
    testCommand(),
    benchCommand(),
    devCommand().addCommand(releaseCommand()).addCommand(manCommand(createProgram)),
  ];
}

function testCommand(): Command {
  const names = SUITES.map((suite) => `  ${suite.name.padEnd(12)} ${suite.help}`).join("\n");
  return new Command("test")
    .description("run the tests of CI (about 12 minutes), all tests, or one suite")
    .argument("[suite]", 'a suite, or "full" for all tests')
    .argument("[args...]", "arguments for the suite, e.g. a file name")
    .allowUnknownOption()
    .addHelpText("after", `\nSuites:\n${names}`)
    .action(async (suite: string | undefined, extra: string[]) => {
      const root = repoRoot();
      const selected = selectSuites(suite, extra);
      if (selected.length > 1) startDownloads(root, selected);
      const results = await runSuites(root, selected);
      process.stdout.write(`\n${summary(results)}`);
      if (results.some((result) => result.failed > 0)) process.exitCode = 1;
    });
}

function benchCommand(): Command {
  return new Command("bench")
    .description("run benchmarks; prints JSON lines")
    .argument("[name]", "benchmark to run (default: all)")
    .argument("[parts...]", "arguments for the benchmark, described at the top of its file")
    .addHelpText("after", () => `\nBenchmarks, in test/bench: ${benchmarks(repoRoot()).join(", ")}`)
    .action(async (name: string | undefined, parts: string[]) => {
      const existing = benchmarks(repoRoot());
      if (name !== undefined && !existing.includes(name)) {
        throw new TriremeError("NotFound", `no benchmark "${name}"; benchmarks: ${existing.join(", ")}`);
      }
      for (const one of name === undefined ? existing : [name]) {
        if ((await runBenchmark(repoRoot(), one, parts)) !== 0) process.exitCode = 1;
      }
    });
}

function devCommand(): Command {
  const command = new Command("dev").description("development tasks").addCommand(profileCommand());
  command.addCommand(
    new Command("gen")
      .description("generate code from proto/; every ./tri command does this if necessary")
      .action(() => {
        // Nothing to do: the `tri` script generated the code before starting this process.
        process.stdout.write("libs/proto/src/gen is up to date\n");
      }),
  );
  command.addCommand(
    new Command("check")
      .description("proto lint, types, lint, format, unused code, and the tidy tests")
      .action(async () => {
        const results: SuiteResult[] = [];
        for (const name of ["check", "tidy"]) results.push(await suiteOf(name).run(repoRoot(), []));
        process.stdout.write(`\n${summary(results)}`);
        if (results.some((result) => result.failed > 0)) process.exitCode = 1;
      }),
  );
  return command;
}
