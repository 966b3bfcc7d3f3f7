import { DATA_DIR, type HostFile, type Machine, PORTS } from "@trireme/machine";
import type { ServerAddress } from "@trireme/pki";

/** Whether a machine can change its address without joining again: the only server, or one whose peers are a majority. */
export function canMove({ role, phase }: HostFile, servers: readonly ServerAddress[]): boolean {
  return role === "server" && phase === "joined" && servers.length !== 2;
}

/** Returns the commands that move a machine from the address in its host file to `address`. Pure. */
export function moveCommands(
  { dir, address }: Pick<Machine, "dir" | "address">,
  file: HostFile,
  servers: readonly ServerAddress[],
): string {
  const { name, role, withNode, externalAddress, tlsSans = [] } = file;
  const options = `--address ${address}${dir === DATA_DIR ? "" : ` --data-dir ${dir}`} --install`;
  if (canMove(file, servers)) return `tri server ${options}`;
  const other = servers.find((server) => server.name !== name)?.address ?? "SERVER";
  const join = `--join https://${other}:${PORTS.https} --token TOKEN ${options}`;
  if (role === "node") return `on a server: tri token create --role node\nhere: tri agent ${join}`;
  const identity = [
    `--name ${name}`,
    ...(withNode ? ["--with-node"] : []),
    ...(externalAddress === undefined ? [] : [`--external-address ${externalAddress}`]),
    ...tlsSans.map((san) => `--tls-san '${san}'`),
  ];
  return [
    `on another server, if the others are a majority: tri token create --role server --replace ${name}`,
    `here: systemctl stop trireme-server && cd ${dir} && rm -r host.json store pki admin.kubeconfig`,
    `here: tri server ${identity.join(" ")} ${join}`,
  ].join("\n");
}
