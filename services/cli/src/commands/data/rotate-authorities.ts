import { resolve } from "node:path";
import { rotateFiles } from "@trireme/pki";
import { Command, Option } from "commander";
import { AuthorityRotator, type RotationPlan, type RotationTarget } from "../../shared/access/rotate-authorities.ts";
import { serverAccess } from "../../shared/access/server-access.ts";
import { isMember } from "../../shared/doctor/quorum.ts";
import { requireReadableDataDir } from "../../shared/doctor/root.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { adminAccess } from "../../lab/local/api.ts";
import { kubeconfigPath } from "../../lab/local/cluster-plan.ts";
import { hostPid } from "../../lab/local/keeper.ts";
import { findCluster, readCluster } from "../../lab/local/state.ts";
import { printable } from "../../kubectl/objects/output.ts";
import { rejectOldCluster } from "../../shared/host/old-cluster.ts";
import { createProgress } from "../../shared/progress.ts";
import { formatTable } from "../../shared/table.ts";
import { isServer } from "../options/access-options.ts";
import { type DataDirOption, dataDirOption, hasCustomDataDir } from "../options/cluster-option.ts";
import { confirm } from "../options/confirm.ts";

const HELP = `
Run it on a server, or for a local cluster. All machines first trust the new CAs, then get certificates
from them, and then drop the old ones. Each phase waits for every server and node. An interrupted
rotation is resumed by running the command again. Kubeconfigs on other computers, join tokens, and pods
that read ca.crt only at their start need the new CA: see docs/reference/recovery.md.

--all is for a stolen disk of a server, or a stolen backup. It also replaces the keys of tokens, of
NATS and of Secrets, and ends all tokens, sessions and join tokens. Only the machines that it lists
get the new keys. Remove the stolen server first.`;

const CONSEQUENCE =
  "Kubeconfigs, join tokens, and pods that read ca.crt only at their start lose access to the API, unless they date from after --prepare.";

const CONSEQUENCE_OF_ALL =
  "Check that these machines are yours: no others get the new keys. All tokens of users, sessions and join tokens end, and pods get new tokens within a minute.";

const PREPARED = `All machines trust the old and the new CAs. Now restart the pods that read ca.crt only at their start,
and replace the kubeconfigs on other computers. Then run this command without --prepare.
`;

const ROTATED = `The CAs are replaced, and admin.kubeconfig is rewritten. Replace its copies (tri cluster kubeconfig --merge or
--export), and take a new backup: an older one restores the old CAs.
`;

const ROTATED_ALL = `All keys are replaced. The old ones opened the cluster until now, and still decrypt the Secrets on a stolen disk:
continue with "A stolen server" in docs/reference/recovery.md.
`;

interface RotateOptions extends DataDirOption {
  readonly cluster?: string;
  readonly all: boolean;
  readonly prepare: boolean;
  readonly timeout: string;
  readonly yes: boolean;
}

/** `certs rotate authorities`, the default of `certs rotate`. */
export function rotateAuthoritiesCommand(): Command {
  return new Command("authorities")
    .description("replace all certificate authorities without downtime (default)")
    .option("--all", "also replace all other keys that a server's disk contains", false)
    .option("--prepare", "stop once all machines trust the new CAs", false)
    .option("--timeout <seconds>", "how long each phase waits for a machine", "120")
    .option("-y, --yes", "do not ask for confirmation", false)
    .addOption(new Option("--cluster <name>", "name of a local cluster on this machine").env("TRIREME_CLUSTER"))
    .addOption(dataDirOption())
    .addHelpText("after", HELP)
    .action(rotate);
}

async function rotate(options: RotateOptions): Promise<void> {
  const { prepare, timeout, yes } = options;
  if (!/^\d+$/.test(timeout)) throw cliError("usage", `--timeout ${timeout}: must be a number of seconds`);
  const progress = createProgress();
  const rotator = new AuthorityRotator(targetOf(options), Number(timeout) * 1000, progress);
  const run = async (plan: RotationPlan): Promise<void> => {
    const { hosts, rotation } = plan;
    if (hosts !== undefined) {
      const rows = hosts.map(({ name, role, address, hostId }) => [name, role, address, hostId].map(printable));
      process.stdout.write(formatTable([["MACHINE", "ROLE", "ADDRESS", "HOST ID"], ...rows]));
    }
    const consequence = [...(prepare ? [] : [CONSEQUENCE]), ...(hosts === undefined ? [] : [CONSEQUENCE_OF_ALL])];
    if (!yes && rotation.phase === "trust" && consequence.length > 0) await confirm(consequence.join(" "));
    await rotator.run(plan, prepare ? "trust" : "done");
  };
  let plan = await rotator.findUnfinished();
  const all = options.all || plan?.rotation.all !== undefined;
  // A rotation that another server has started, or whose keys a removed server has, may be known to the thief.
  const needsAnother = plan !== undefined && all && plan.hosts === undefined;
  if (prepare && plan !== undefined && (needsAnother || plan.rotation.phase !== "trust")) {
    throw cliError("conflict", "an earlier rotation is unfinished", { fix: "finish it without --prepare" });
  }
  if (needsAnother) {
    progress.note("finishing an earlier rotation first; a second one then replaces all keys");
    await run(plan!);
    plan = undefined;
  }
  await run(plan ?? (await rotator.create(all)));
  process.stdout.write(prepare ? PREPARED : ROTATED + (all ? ROTATED_ALL : ""));
}

function targetOf(options: RotateOptions): RotationTarget {
  const dir = resolve(options.dataDir);
  if (options.cluster === undefined) rejectOldCluster(dir);
  if (options.cluster === undefined && isServer(dir)) {
    return { pkiDir: `${dir}/pki`, open: () => serverAccess(dir), follow: () => Promise.resolve() };
  }
  const fallback = (): ReturnType<typeof findCluster> => (hasCustomDataDir(options) ? undefined : findCluster("local"));
  const plan = options.cluster === undefined ? fallback() : readCluster(options.cluster);
  const server = plan?.servers.find((host) => isMember(host.dir) && hostPid(host, "supervisor") !== undefined);
  if (plan === undefined) {
    requireReadableDataDir(dir);
    throw cliError("no-cluster", `${dir} is not a server's data directory`, {
      fix: "run this on a server, or select one with --data-dir, or a local cluster with --cluster",
    });
  }
  rejectOldCluster(plan.dir);
  if (server === undefined) {
    throw cliError("no-cluster", `cluster "${plan.name}" has no running server`, {
      fix: `start it: tri up --cluster ${plan.name}`,
    });
  }
  return {
    pkiDir: `${server.dir}/pki`,
    open: () => Promise.resolve(adminAccess(plan)),
    follow: (rotation) => rotateFiles(`${plan.dir}/pki`, kubeconfigPath(plan), rotation),
  };
}
