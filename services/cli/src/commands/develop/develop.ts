import { readdirSync } from "node:fs";
import { join } from "node:path";
import { TriremeError } from "@trireme/base";
import { tryProgramSync } from "@trireme/system";
import { Command } from "commander";
import { repoRoot } from "../../shared/host/programs.ts";
import { profileCommand } from "./profile.ts";
import { manCommand, releaseCommand } from "./release.ts";
import { createProgress } from "../../shared/progress.ts";
import { ensureBuilt } from "../../checkout/checkout.ts";
import { installPrograms } from "../../checkout/install.ts";
import { CEPH_PROGRAMS, CLUSTER_PROGRAMS, PACKAGES, type ProgramName } from "../../checkout/packages.ts";

const RUNNER = "test/runner/main.ts";

/** Returns the commands for Trireme developers: `test`, `bench` and `dev`. */
export function developCommands(createProgram: () => Promise<Command>): Command[] {
  return [
    testCommand(),
    benchCommand(),
    devCommand().addCommand(releaseCommand()).addCommand(manCommand(createProgram)),
  ];
}

/** Runs a program of the checkout. If it fails, this command exits with its code. */
function runScript(path: string, args: readonly string[], cwd = process.cwd()): void {
  const { code } = tryProgramSync([process.execPath, join(repoRoot(), path), ...args], { cwd, stdio: "inherit" });
  if (code !== 0) process.exitCode = code;
}

function testCommand(): Command {
  return new Command("test")
    .description("run the tests of CI, the full tier, or one suite")
    .argument("[args...]", "a suite with its arguments, or a tier; tri test --help lists them")
    .helpOption(false)
    .allowUnknownOption()
    .action((args: string[]) => runScript(RUNNER, args));
}

/** The programs that only some benchmarks need. */
const BENCH_PROGRAMS: Readonly<Record<string, readonly ProgramName[]>> = {
  backup: ["mkfs.ext4", "mkfs.xfs", "pg_ctlcluster", "restic", "rsync"],
  compose: ["curl", "dockerd", "gpgv", "mkfs.ext4"],
  events: ["dockerd", "rclone", "restic", "rsync"],
  failover: ["mkfs.ext4", "rclone", "restic", "rsync"],
  "failover-ceph": CEPH_PROGRAMS,
  memory: ["libjemalloc.so.2"],
  store: ["etcd", "etcdctl"],
  swarm: ["dockerd"],
  ui: ["chromium"],
};

function benchmarks(): string[] {
  const files = readdirSync(join(repoRoot(), "test/bench"));
  return files.flatMap((file) => /^([^.]+)\.ts$/.exec(file)?.[1] ?? []);
}

function benchCommand(): Command {
  return new Command("bench")
    .description("run benchmarks; prints JSON lines")
    .argument("[name]", "benchmark to run (default: all but kubernetes)")
    .argument("[parts...]", "arguments for the benchmark, described at the top of its file")
    .addHelpText("after", () => `\nBenchmarks, in test/bench: ${benchmarks().join(", ")}`)
    .action(async (name: string | undefined, parts: string[]) => {
      const existing = benchmarks();
      if (name !== undefined && !existing.includes(name)) {
        throw new TriremeError("NotFound", `no benchmark "${name}"; benchmarks: ${existing.join(", ")}`);
      }
      // The comparison with Kubernetes needs its programs.
      const names = name === undefined ? existing.filter((one) => one !== "kubernetes") : [name];
      const programs = names.flatMap((one) => BENCH_PROGRAMS[one] ?? []);
      await installPrograms([...CLUSTER_PROGRAMS, "curl", "git", "ps", "unzip", ...programs], createProgress());
      ensureBuilt("images");
      for (const one of names) runScript(`test/bench/${one}.ts`, parts, repoRoot());
    });
}

function devCommand(): Command {
  const command = new Command("dev").description("development tasks").addCommand(profileCommand());
  command.addCommand(
    new Command("build")
      .description("generate code and build the bundles; every ./tri command does this if necessary")
      .action(() => {
        // Nothing to do: checkout/main.ts has built everything before it loaded this module.
        process.stdout.write("the generated code and the bundles in .build are up to date\n");
      }),
  );
  command.addCommand(
    new Command("install")
      .description("install the Debian packages of missing programs, and start none of their services")
      .argument("<programs...>", "e.g. prometheus")
      .action((names: string[]) => {
        const unknown = names.find((name) => !Object.hasOwn(PACKAGES, name));
        if (unknown !== undefined) throw new TriremeError("NotFound", `no package is listed for "${unknown}"`);
        return installPrograms(names as ProgramName[], createProgress());
      }),
  );
  command.addCommand(
    new Command("runtime")
      .description("pin the newest Node, programs of the runtime and packages of Patroni")
      .option("--suite <name>", "the suite of Debian", "testing")
      .action(async ({ suite }: { suite: string }) => {
        await installPrograms(["gpgv"], createProgress());
        runScript("deploy/runtime/renew.ts", [suite]);
      }),
  );
  command.addCommand(
    new Command("check").description("proto lint, types, lint, format, unused code, and the tidy tests").action(() => {
      for (const suite of ["check", "tidy"]) runScript(RUNNER, [suite]);
    }),
  );
  return command;
}
