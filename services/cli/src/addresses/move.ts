import { DATA_DIR, type HostFile, type Machine, PORTS } from "@trireme/machine";
import type { ServerAddress } from "@trireme/pki";

/** Whether a machine can change its address without joining again: all but one of two servers, which has no majority. */
export function canMove({ role, phase }: HostFile, servers: readonly ServerAddress[]): boolean {
  return phase === "joined" && (role === "node" || servers.length !== 2);
}

type Place = Pick<Machine, "dir" | "address">;

const dirOption = (dir: string): string => (dir === DATA_DIR ? "" : ` --data-dir ${dir}`);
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
  const { name, withNode, externalAddress, tlsSans = [] } = file;
  const options = [
    `--name ${name}`,
    ...(withNode ? ["--with-node"] : []),
    ...(externalAddress === undefined ? [] : [`--external-address ${externalAddress}`]),
    ...tlsSans.map((san) => `--tls-san '${san}'`),
    `--join https://${via?.address ?? "SERVER"}:${PORTS.https} --token TOKEN`,
  ];
  return [
    `on ${via?.name ?? "a running server"}: tri token create --role server${grant}`,
    `here: systemctl stop trireme-server; cd ${place.dir} && rm -rf host.json store pki/* admin.kubeconfig`,
    `here: tri server ${options.join(" ")} ${optionsOf(place)}`,
  ].join("\n");
}

/** Returns the fix for a machine's server that has lost its store. `via` is another server, if there is one. Pure. */
export function lostStoreFix(dir: string, file: HostFile, via: ServerAddress | undefined): string {
  const { name, address } = file;
  return lostStoreSteps({
    rejoin: via && rejoinCommands({ dir, address }, file, via, ` --replace ${name}`),
    recover: "on the server with the newest data: tri server recover",
    restoreOptions: `--name ${name} --address ${address}${dirOption(dir)}`,
  });
}

/** Lists the ways to continue without a store, by the data that they lose. An only server has no `rejoin`. Pure. */
export function lostStoreSteps(steps: { rejoin: string | undefined; recover: string; restoreOptions: string }): string {
  const withOthers = [
    "otherwise, while the other servers are a majority, join this one again:",
    steps.rejoin,
    `if no majority can be started, first run ${steps.recover}`,
  ];
  return [
    "if the folder is intact and current, move it back or mount its disk",
    ...(steps.rejoin === undefined ? [] : withOthers),
    `if no server has a store: tri restore BACKUP --recovery-key-file KEY --force ${steps.restoreOptions}`,
  ].join("\n");
}
