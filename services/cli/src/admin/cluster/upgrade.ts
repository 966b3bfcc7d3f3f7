/** `upgrade`: copy the release to all machines, then upgrade one at a time, servers first. */
import { copyRelease, upgradeRelease } from "./actions.ts";
import { checkIsMember, checkUpgrade } from "./checks.ts";
import { writeContext } from "./context.ts";
import { type OpenCluster, waitForNodes } from "./inventory.ts";
import { type Machine, destinationOf } from "./machines.ts";
import { type ReleaseOptions, checkHasFile, fileFor, openRelease } from "./release.ts";
import { INCOMPLETE, type Session, UNCHANGED, failOn, forEach, inspect } from "./session.ts";

/** Returns the version, and the names of the machines that did not have it. */
export async function upgrade(
  session: Session,
  { name: cluster, server, members }: OpenCluster,
  options: ReleaseOptions,
): Promise<{ version: string; upgraded: string[] }> {
  const { connect, progress } = session;
  const targets = members.map((member) => ({ ...member, destination: destinationOf(member) }));
  const { results: machines, problems } = await progress.step("inspect the machines", () => inspect(session, targets));
  // A given release is checked together with the machines. Building one takes too long for that.
  if (options.release === undefined) failOn(problems, UNCHANGED);
  const release = await openRelease(options, machines, progress);
  for (const machine of machines) {
    const foreign = checkIsMember(machine, server.facts.caHash);
    problems.push(...foreign);
    if (foreign.length === 0)
      problems.push(...checkHasFile(release, machine), ...checkUpgrade(machine, release.version));
  }
  failOn(problems, UNCHANGED);

  const fileOf = (machine: Machine) => fileFor(release, machine)!;
  const outdated = machines.filter(
    (machine) => machine.facts.version !== release.version || machine.facts.installedFrom !== fileOf(machine).sha256,
  );
  const copied = await forEach(outdated, (machine) =>
    progress.step(`${machine.name}: copy ${fileOf(machine).name}`, () =>
      copyRelease(connect(machine.destination), fileOf(machine)),
    ),
  );
  failOn(copied.problems, INCOMPLETE);
  for (const machine of outdated) {
    const done = await forEach([machine], () =>
      progress.step(`${machine.name}: upgrade`, async () => {
        await upgradeRelease(connect(machine.destination), fileOf(machine));
        if (machine.role === "node" || machine.facts.host?.withNode)
          await waitForNodes(connect(server.destination), [machine]);
      }),
    );
    failOn(done.problems, `the upgrade stopped at "${machine.name}"; ${INCOMPLETE}`);
  }
  // This renews the credentials.
  await writeContext(session, server, cluster, members, false);
  return { version: release.version, upgraded: outdated.map(({ name }) => name) };
}
