import { readFileSync } from "node:fs";
import { type Ipv4Cidr, ipv4RangeOf, isUnicastIpv4, parseIpv4 } from "@trireme/api";
import { DEFAULT_RANGES } from "@trireme/machine";
import { Command, InvalidArgumentError, Option } from "commander";
import { newRanges } from "../../shared/addresses/ranges.ts";
import { enableBackups } from "../../admin/cluster/backups.ts";
import { type GrowOptions, type Grown, grow } from "../../admin/cluster/grow.ts";
import { type Target, destinationOf, parseTarget } from "../../admin/cluster/machines.ts";
import { type ClusterSelection, openCluster } from "../../admin/cluster/open.ts";
import { type RemoveOptions, remove } from "../../admin/cluster/remove.ts";
import { replace } from "../../admin/cluster/replace.ts";
import type { Session } from "../../admin/cluster/session.ts";
import { withSsh } from "../../admin/cluster/ssh.ts";
import { upgrade } from "../../admin/cluster/upgrade.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { STATE_ROOT } from "../../lab/local/state.ts";
import { externalNamesOf } from "../../admin/machine/external-names.ts";
import { type AcmeOptions, acmeSettings } from "../../admin/machine/settings.ts";
import { createProgress } from "../../shared/progress.ts";
import { formatTable } from "../../shared/table.ts";
import { kubeconfigFiles } from "../options/access-options.ts";
import { collect } from "../options/cluster-option.ts";
import { cloudProviderOption } from "./machine.ts";
import { confirm, prompt } from "../options/confirm.ts";

type Options = GrowOptions & AcmeOptions & ClusterSelection & RemoveOptions & { node?: string[]; kubeconfig?: string };

const MACHINE_HELP = `
A machine is a destination for ssh: USER@HOST, ssh://USER@HOST:PORT or an alias of ~/.ssh/config. The
user is root, or has sudo without a password. NAME=DESTINATION sets a name other than the host name.
All machines are checked before one is changed. An interrupted command can be repeated.`;

const REPLACE_HELP = `
With --replace, the lost machine is recovered as by \`tri node recover\`, and removed. If that discards
data, the command shows the plan and prompts. The new machine gets the role and the labels of the lost
one, and the command waits until each database has its standbys. A machine that responds is refused.`;

/** The subcommands of `cluster` that work through ssh. */
export function clusterCommands(): Command[] {
  return [createCommand(), addCommand(), removeCommand(), upgradeCommand()];
}

function createCommand(): Command {
  const command = new Command("create")
    .description("install Trireme on machines, join them, and add a context to your kubeconfig")
    .argument("<machine...>", "servers, which also run pods; three survive the loss of one")
    .option("--cluster-name <name>", "name of the cluster; its context is trireme-NAME", clusterName, "trireme")
    .option(
      "--acme-email <address>",
      "get certificates for Ingresses from an ACME issuer; accepts its terms of service",
    )
    .option("--acme-directory <url>", "the ACME issuer (default: Let's Encrypt)")
    .option("--acme-ca <file>", "CA certificates of a private issuer's URL")
    .option("--virtual-ip <address>", "one address for sites and the API, which moves when its machine fails", unicast)
    .option("--backups", "copy each volume to another machine hourly (default: prompt on a terminal)")
    .option("--no-backups", "do not enable backups")
    .option("--pod-cidr <cidr>", `addresses of pods (default: ${DEFAULT_RANGES.podCidr})`)
    .option("--service-cidr <cidr>", `addresses of Services (default: ${DEFAULT_RANGES.serviceCidr})`);
  return withMachineOptions(command).action(async (servers: string[], options: Options & { backups?: boolean }) => {
    acmeSettings(options);
    const acmeCaPem = options.acmeCa === undefined ? undefined : readFileSync(options.acmeCa, "utf8");
    const targets = targetsOf(servers, options);
    if (options.backups && targets.length === 1) {
      throw cliError("usage", "--backups needs a second machine", {
        fix: "omit it, and afterwards run `tri backup enable REPOSITORY` on the server",
      });
    }
    const wantsBackups =
      options.backups ?? (targets.length > 1 && (await prompt("Copy each volume to another machine hourly?", true)));
    await inSession(options, async (session) => {
      const created = describe(await grow(session, targets, { ...options, acmeCaPem }));
      return wantsBackups ? `${created}\n${await enableBackups(session, targets)}` : created;
    });
  });
}

function addCommand(): Command {
  const command = new Command("add")
    .description("add machines to a cluster")
    .argument("[machine...]", "servers, which also run pods")
    .option("--replace <name>", "a lost machine, whose place the new one takes")
    .option("-y, --yes", "with --replace, do not ask for confirmation", false);
  withSelection(withMachineOptions(command)).addHelpText("after", REPLACE_HELP);
  return command.action((servers: string[], options: Options & { replace?: string; yes: boolean }) => {
    const targets = targetsOf(servers, options);
    if (targets.length === 0) throw cliError("usage", "name a machine, or a node with --node");
    const lost = options.replace;
    if (lost !== undefined && targets.length > 1) throw cliError("usage", "with --replace, name one new machine");
    return inSession(options, async (session) => {
      const cluster = await openCluster(session, options, lost === undefined ? [] : [lost]);
      if (lost === undefined) return describe(await grow(session, targets, options, cluster));
      const wanted = { lost, target: targets[0]!, confirm: options.yes ? async () => {} : confirm };
      return describe(await replace(session, cluster, wanted, options));
    });
  });
}

function removeCommand(): Command {
  const command = new Command("remove")
    .description("drain machines, remove them from a cluster, and uninstall Trireme from them")
    .argument("<machine...>", "names in the cluster, or destinations for ssh")
    .option("--force", "do not drain, and also remove a machine that is not reachable or still has volumes")
    .option("--purge", "also delete the machine's data, with its volumes")
    .addOption(kubeconfigOption());
  return withSelection(command).action((machines: string[], options: Options) =>
    inSession(options, async (session) => {
      const lines = await remove(session, await openCluster(session, options, machines), machines, options);
      return lines.join("\n");
    }),
  );
}

function upgradeCommand(): Command {
  const command = new Command("upgrade")
    .description("upgrade all machines of a cluster, one at a time; containers keep running")
    .addOption(releaseOption())
    .addOption(keyOption())
    .addOption(kubeconfigOption());
  return withSelection(command).action((options: Options) =>
    inSession(options, async (session) => {
      const cluster = await openCluster(session, options);
      const { version, upgraded } = await upgrade(session, cluster, options);
      return `cluster "${cluster.name}" runs ${version}; upgraded: ${upgraded.join(", ") || "nothing"}`;
    }),
  );
}

function withMachineOptions(command: Command): Command {
  return command
    .option("--node <machine>", "a machine that only runs pods; repeatable", collect)
    .addOption(releaseOption())
    .addOption(keyOption())
    .option(
      "--network <cidr>",
      "the network that connects the machines (default: the one that ssh arrives at)",
      network,
    )
    .addOption(encryptionOption())
    .option("--address-hook <file>", "a program that moves a floating IP or DNS record to the machine that runs it")
    .option("--dns-hook <file>", "a program that sets the TXT records for wildcard and other DNS-01 certificates")
    .addOption(cloudProviderOption())
    .option("--tls-san <name>", "additional name or address in the certificate of the API; repeatable", collect)
    .addOption(kubeconfigOption())
    .addHelpText("after", MACHINE_HELP);
}

function withSelection(command: Command): Command {
  return command
    .option("--context <name>", "context of the cluster (default: the current one)")
    .addOption(new Option("--via <machine>", "a server of the cluster, if you have no context").conflicts("context"));
}

function encryptionOption(): Option {
  const help = "encryption of the traffic between pods; by default wireguard on public addresses";
  return new Option("--encryption <kind>", help).choices(["wireguard", "none"]);
}

function releaseOption(): Option {
  return new Option("--release <file>", "release file, folder or URL (default: this checkout or installation)");
}

function keyOption(): Option {
  return new Option("--key <file>", "public ssh keys; one must have signed the release. Required for a URL");
}

function kubeconfigOption(): Option {
  return new Option("--kubeconfig <file>", "kubeconfig (default: the files in KUBECONFIG, or ~/.kube/config)");
}

/** Validates the arguments of `create` and `add`, and returns their machines. */
function targetsOf(servers: readonly string[], { node = [], ...options }: Options): Target[] {
  externalNamesOf(options);
  newRanges(options);
  for (const [option, file] of Object.entries({
    "--address-hook": options.addressHook,
    "--dns-hook": options.dnsHook,
  })) {
    if (file !== undefined && !readFileSync(file, "latin1").match(/^(?:#!|.ELF)/))
      throw cliError("usage", `${option} ${file}: must be a program, or a script that starts with #!`);
  }
  return [...servers.map((text) => parseTarget(text, "server")), ...node.map((text) => parseTarget(text, "node"))];
}

/** Runs `work` and prints its result. */
export async function inSession(
  { kubeconfig }: { readonly kubeconfig?: string | undefined },
  work: (session: Session) => Promise<string>,
): Promise<void> {
  const progress = createProgress();
  const files = kubeconfig === undefined ? kubeconfigFiles((path) => !path.startsWith(`${STATE_ROOT}/`)) : [kubeconfig];
  const result = await withSsh(progress, (connect) => work({ connect, progress, kubeconfigFiles: files }));
  process.stdout.write(`${result}\n`);
}

function describe({ members, context }: Grown): string {
  const rows = members.map((one) => [one.name, one.role, one.address, destinationOf(one)]);
  const servers = members.filter(({ role }) => role === "server").length;
  const warning =
    servers === 2 ? "Two servers do not survive the loss of one. Add a third with `tri cluster add`.\n" : "";
  return `${formatTable([["NAME", "ROLE", "ADDRESS", "SSH"], ...rows])}${warning}${context}`;
}

function clusterName(text: string): string {
  if (/^[a-z0-9][a-z0-9-]{0,62}$/.test(text)) return text;
  throw new InvalidArgumentError("must consist of lower-case letters, digits and dashes");
}

function unicast(text: string): string {
  const address = parseIpv4(text);
  if (address === undefined || !isUnicastIpv4(address))
    throw new InvalidArgumentError("must be a unicast IPv4 address");
  return address;
}

function network(text: string): Ipv4Cidr {
  const cidr = ipv4RangeOf(text);
  if (cidr === undefined) throw new InvalidArgumentError("must be an IPv4 network, such as 10.0.0.0/24");
  return cidr;
}
