import { writeFileSync } from "node:fs";
import { Command, Option } from "commander";
import { withSsh } from "../../admin/cluster/ssh.ts";
import { PROJECT } from "../../admin/verify/project.ts";
import { exitCodeOf, summaryOf } from "../../admin/verify/report.ts";
import { Verification } from "../../admin/verify/verify.ts";
import { printLine, printNote, printable } from "../../kubectl/objects/output.ts";
import { localClusterOf } from "../../lab/local/api.ts";
import { isOffline } from "../../lab/local/choose-plan.ts";
import type { Access } from "../../shared/access/access.ts";
import { formatResult } from "../../shared/doctor/result.ts";
import { withPlace } from "../../shared/errors/classify.ts";
import { EXIT } from "../../shared/errors/exit-codes.ts";
import { SIGNALS, surviveLostOutput } from "../../shared/interrupt.ts";
import { createProgress } from "../../shared/progress.ts";
import { type AccessOptions, asAdministrator, withAccess } from "../options/access-options.ts";
import { prompt } from "../options/confirm.ts";

const HELP = `
Deploys the project ${PROJECT}, and checks the paths between all nodes, their MTU, the ports as
this computer sees them, a pull, a backup and its restore. After asking, it cuts one machine off for
a short time; that needs ssh. It removes its project, also after Ctrl-C.

The exit code is 1 if a check fails. A line that starts with "skip" was not checked, and the exit
code is then 7, unless --no-outage or --offline has declined that check.`;

interface Options extends AccessOptions {
  readonly image: string;
  readonly machine?: string;
  readonly offline?: true;
  readonly outage: boolean;
  readonly report?: string;
  readonly yes?: true;
}

/** `cluster verify`. */
export function verifyClusterCommand(): Command {
  const command = new Command("verify")
    .description("prove with a small project that a cluster works on its machines, and write a report")
    .option("--image <image>", "a public image for the check of a pull", "busybox:stable")
    .option("--offline", "contact nothing outside the cluster's network (env: TRIREME_OFFLINE=1)")
    .option("--machine <name>", "the machine to take out (default: the one that interrupts the fewest projects)")
    .option("-y, --yes", "take the machine out without a prompt")
    .addOption(new Option("--no-outage", "take no machine out").conflicts(["machine", "yes"]))
    .option("--report <file>", `the report, which has no secrets (default: ${PROJECT}-TIME.txt)`)
    .addHelpText("after", HELP);
  return withAccess(command).action((options: Options) => asAdministrator(options, (one) => verify(one, options)));
}

async function verify(access: Access, options: Options): Promise<void> {
  const started = new Date();
  const file = options.report ?? `${PROJECT}-${started.toISOString().replaceAll(/[-:]|\..*/g, "")}.txt`;
  const progress = createProgress();
  const interruption = new AbortController();
  const interrupt = (): void => {
    for (const signal of SIGNALS) process.off(signal, interrupt);
    progress.note("interrupted: cleaning up; if you interrupt that too, the next run does it");
    interruption.abort();
  };
  const confirm = async (consequences: string): Promise<boolean> => {
    printNote(`\n${printable(consequences)}\n`);
    return options.yes ?? prompt("Take the machine out?");
  };
  surviveLostOutput();
  for (const signal of SIGNALS) process.on(signal, interrupt);
  const verification = await withSsh(progress, async (connect) => {
    const session = { connect, progress, kubeconfigFiles: [] };
    const one = new Verification(access.client, session, {
      image: options.image,
      isOffline: isOffline(options, process.env.TRIREME_OFFLINE, localClusterOf(access)?.shape),
      machine: options.machine,
      confirm: options.outage ? confirm : undefined,
      onResult: (result) => process.stdout.write(formatResult(result)),
      signal: interruption.signal,
    });
    await one.run();
    return one;
  });
  printLine(`\n${summaryOf(verification.results)}`);
  await withPlace(file, () => writeFileSync(file, verification.report(started)));
  printLine(`The report is in ${file}. It has the names and addresses of the machines, and no secrets.`);
  process.exitCode = interruption.signal.aborted ? EXIT.failed : exitCodeOf(verification.results);
}
