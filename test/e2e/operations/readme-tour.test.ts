/** Goal: the tour does what the README says, and leaves nothing behind. Method: run its command on a closed machine. */
import { expect, it } from "vitest";
import { SHARED_STATE } from "../shared-state.ts";
import { README, SHARED_MOUNTS, startMachine } from "./closed-machine.ts";

const TOUR = README[1]![0]!;
/** The machine's /tmp is shared, and its /run is not. */
const PREPARE = "mkdir -p /run/tmp; export TMPDIR=/run/tmp";
const REMAINS = `${SHARED_STATE}; ls -A /var/lib/trireme /run/tmp; ss -Hlt`;

async function start(): Promise<{ sh: (script: string) => Promise<string>; expectClean: () => Promise<void> }> {
  // The data has a disk of its own, whose mount point a purge cannot remove.
  const machine = await startMachine(`${SHARED_MOUNTS}; mount --mkdir --bind /var/lib/trireme /var/lib/trireme`);
  const sh = (script: string): Promise<string> => machine(`${PREPARE}\n${script}`);
  const before = await sh(REMAINS);
  return { sh, expectClean: async () => expect(await sh(REMAINS)).toBe(before) };
}

it("shows what Prometheus and the visitors saw when a leader and a node died", { timeout: 300_000 }, async () => {
  const { sh, expectClean } = await start();
  const output = await sh(`${TOUR} 2>&1`);
  process.stdout.write(output);
  const [, leader, node] = /power of (server\d), which is the leader, and of (node\d)/.exec(output)!;
  expect(output).toMatch(new RegExp(`is_leader == 1\n +${leader} →.* server\\d \\(\\d+ s\\)\n`));
  expect(output).toMatch(new RegExp(`up\\{.*\n +none →.* ${node} ${leader} \\(\\d+ s\\)\n`));
  expect(output).toMatch(new RegExp(`kube_node_status_condition.*\n +none →.* ${node} \\(\\d+ s\\)\n`));
  expect(output).toMatch(/\d+ of \d{3,} requests failed[^]*The cluster held/);
  await expectClean();
});

it("removes its cluster and Prometheus after Ctrl-C", { timeout: 300_000 }, async () => {
  const { sh, expectClean } = await start();
  // `script` provides the terminal, and reads the key from its input.
  const press = `until grep -qsE 'Prometheus scrapes|Script done' /run/screen; do sleep 1; done; printf '\\3'`;
  expect(await sh(`{ ${press}; } | script -qefc ${TOUR} /run/screen; echo "exit $?"`)).toMatch(/exit 130\n$/);
  await expectClean();
});
