import { rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { VERSION } from "@trireme/base";
import { tryProgramSync } from "@trireme/system";
import { Command, InvalidArgumentError, Option } from "commander";
import { renderManPage } from "../../shared/completion/man-page.ts";
import { fullHelp } from "../help.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { repoRoot } from "../../shared/host/programs.ts";
import { createProgress } from "../../shared/progress.ts";
import { installPrograms } from "../../checkout/install.ts";

const ARCHITECTURES = ["amd64", "arm64"];

interface ReleaseOptions {
  readonly arch?: string[];
  readonly out?: string;
  readonly sign?: string;
  readonly as: string;
  readonly npm: boolean;
  readonly clients?: true;
}

function versionOption(): Option {
  return new Option("--as <version>", "the version of the files, for tests of upgrades")
    .default(VERSION)
    .argParser((text) => {
      if (/^\d+\.\d+\.\d+(?:-[a-z0-9.]+)?$/.test(text)) return text;
      throw new InvalidArgumentError("must be a version such as 1.2.3 or 1.2.3-rc.1");
    });
}

/** `dev release`: runs deploy/release. */
export function releaseCommand(): Command {
  return new Command("release")
    .description("build archives, .deb packages, npm packages, install.sh, checksums and the bill of materials")
    .addOption(new Option("--arch <arch...>", "architectures (default: all)").choices(ARCHITECTURES))
    .option("--out <dir>", "the folder for the files (default: .build/release)")
    .option("--no-npm", "skip the npm packages, which machines do not need")
    .addOption(
      new Option(
        "--clients",
        "build only the npm packages of tri and of the gRPC client, without a download",
      ).conflicts(["arch", "npm"]),
    )
    .option("--sign <key>", "sign SHA256SUMS with this ssh key: a private one, or a public one of ssh-agent")
    .addOption(versionOption())
    .action(async ({ arch = ARCHITECTURES, out, sign, as, npm, clients }: ReleaseOptions) => {
      await installPrograms(["git"], createProgress());
      const dir = resolve(out ?? join(repoRoot(), ".build/release"));
      const builder = join(repoRoot(), "deploy/release/build.ts");
      const args = [
        builder,
        ...(npm ? [] : ["--no-npm"]),
        dir,
        as,
        ...(clients ? [] : ARCHITECTURES.filter((one) => arch.includes(one))),
      ];
      rmSync(join(dir, "SHA256SUMS.sig"), { force: true });
      if (tryProgramSync([process.execPath, ...args], { stdio: "inherit" }).code !== 0)
        throw cliError("setup-failed", "failed to build the release; see above", { place: builder });
      if (sign !== undefined) signRelease(dir, sign);
      // Only a complete release is published.
      if (!npm || clients) return;
      const verdict = join(repoRoot(), "test/runner/verdict.ts");
      if (tryProgramSync([process.execPath, verdict], { stdio: ["ignore", 2, 2] }).code !== 0)
        throw cliError("setup-failed", "failed to read the record of the tests; see above", { place: verdict });
    });
}

/** Writes SHA256SUMS.sig, which install.sh verifies. */
export function signRelease(dir: string, key: string): void {
  const args = ["-q", "-Y", "sign", "-n", "trireme-release", "-f", key, join(dir, "SHA256SUMS")];
  if (tryProgramSync(["ssh-keygen", ...args], { stdio: "inherit" }).code === 0) return;
  throw cliError("setup-failed", "failed to sign the release", {
    place: key,
    fix: "install openssh-client, and name a key from `ssh-keygen -t ed25519`",
  });
}

export function manCommand(createProgram: () => Promise<Command>): Command {
  return new Command("man")
    .description("print the man page")
    .addOption(versionOption())
    .action(async ({ as }: { as: string }) => {
      const program = await createProgram();
      process.stdout.write(renderManPage(program, fullHelp(program), as));
    });
}
