import { DATA_DIR, type HostFile, type Machine, PORTS } from "@trireme/machine";
import type { ServerAddress } from "@trireme/pki";

/** Whether a machine can change its address without joining again: all but one of two servers, which has no majority. */
export function canMove({ role, phase }: HostFile, servers: readonly ServerAddress[]): boolean {
  return phase === "joined" && (role === "node" || servers.length !== 2);
}

type Place = Pick<Machine, "dir" | "address">;

export const dirOption = (dir: string): string => (dir === DATA_DIR ? "" : ` --data-dir ${dir}`);
const optionsOf = ({ dir, address }: Place): string => `--address ${address}${dirOption(dir)} --install`;

/** Returns the commands that move a machine from the address in its host file to `place.address`. Pure. */
export function moveCommands(place: Place, file: HostFile, servers: readonly ServerAddress[]): string {
  if (canMove(file, servers)) return `tri ${file.role === "node" ? "agent" : "server"} ${optionsOf(place)}`;
  const other = servers.find(({ name }) => name !== file.name);
  if (file.phase !== "joined") return rejoinCommands(place, file, other, ` --replace ${file.name}`);
  // Each of two servers has all acknowledged writes.
  return `on ${other?.name}, which loses no data: tri server recover\n${rejoinCommands(place, file, other)}`;
}

/** Returns the commands that join a server again with a new identity. The volumes of its node are kept. Pure. */
export function rejoinCommands(place: Place, file: HostFile, via: ServerAddress | undefined, grant = ""): string {
  const { name, withNode, externalAddress, tlsSans = [], cloud } = file;
  const options = [
    `--name ${name}`,
    ...(withNode ? ["--with-node"] : []),
    ...(externalAddress === undefined ? [] : [`--external-address ${externalAddress}`]),
    ...tlsSans.map((san) => `--tls-san '${san}'`),
    ...(cloud === undefined ? [] : ["--cloud-provider external"]),
    ...(cloud?.providerId === undefined ? [] : [`--provider-id '${cloud.providerId}'`]),
    `--join https://${via?.address ?? "SERVER"}:${PORTS.https} --token TOKEN`,
  ];
  return [
    `on ${via?.name ?? "a running server"}: tri cluster token create --role server${grant}`,
    `here: systemctl stop trireme-server; cd ${place.dir} && rm -rf host.json store pki/* admin.kubeconfig`,
    `here: tri server ${options.join(" ")} ${optionsOf(place)}`,
  ].join("\n");
}
