import { SUITES } from "./suites.ts";
import { select } from "./tiers.ts";
import { addUp, readTimes } from "./times.ts";

function describeDuration(tier: string): string {
  const { minutes, unmeasured } = addUp(select([tier]).stages, readTimes());
  const measured = `${Math.ceil(minutes)} minutes on two cores`;
  return unmeasured === 0 ? measured : `${measured}, plus ${unmeasured} unmeasured items`;
}

/** Returns the text of `tri test --help`. */
export function renderHelp(): string {
  return `Usage: tri test [full|release|rotation] [--strict] [--resume] [--save-times] [--shard K/N]
       tri test SUITE [--strict] [--resume] [--save-times] [ARGS...]

Runs a tier, or one suite. Arguments go to the suite, such as a file name.
As root on Debian, it installs the programs that these tests need. Tests that cannot run are left out and listed.

Tiers:
  (none)       before each commit: the tests beside the code, and the main paths of a cluster
  full         before a larger merge: also the slow component tests, integration and most of e2e
               ${describeDuration("full")}
  release      before a release, after full: the mission, one real case of each fault, the installation, new seeds
               ${describeDuration("release")}
  rotation     between releases, and blocks none: soak, virtual machines, mutations and long campaigns
               ${describeDuration("rotation")}

Options:
  --strict     fail if a test is left out or skipped
  --resume     run only the files that have no result for their present inputs, or have timed out
  --save-times write the times of the files that pass to test/runner/times.yaml
  --shard K/N  run the Kth of N parts

Suites:
${SUITES.map(({ name, help }) => `  ${name.padEnd(12)} ${help}\n`).join("")}`;
}
