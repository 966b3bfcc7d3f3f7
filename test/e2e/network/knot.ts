/** Name servers for `example.test`, in the network namespace of a server. */
import { type ChildProcess, spawn } from "node:child_process";
import { getServers } from "node:dns";
import { mkdirSync, writeFileSync } from "node:fs";
import { type ServerStatus, inHost } from "../cluster.ts";
import { eventually, must } from "../process.ts";

/** The zone's name server. Servers query only public addresses. */
export const AUTHORITY = "203.0.113.53";
/** On the server's own address, for clients outside its namespace. */
export const PORT = 5354;
const ZONE = `@ 3600 SOA ns admin 1 3600 3600 3600 3600\n@ 3600 NS ns\nns 3600 A ${AUTHORITY}\n`;

function startKnot(netns: string, dir: string, listen: readonly string[]): ChildProcess {
  const config = `
server:
  rundir: ${dir}
  listen: [${listen.join(", ")}]
database:
  storage: ${dir}
acl:
  - id: all
    address: 0.0.0.0/0
    action: update
zone:
  - domain: example.test
    file: ${dir}/zone
    acl: all
`;
  mkdirSync(dir);
  writeFileSync(`${dir}/zone`, ZONE);
  writeFileSync(`${dir}/conf`, config);
  return spawn("nsenter", [`--net=/run/netns/${netns}`, "knotd", "-c", `${dir}/conf`], { stdio: "ignore" });
}

/** Starts the zone's name server, and the server's resolver, which keeps its first answers like a cache. */
export async function startNameServers({ address, netns }: ServerStatus, dir: string): Promise<ChildProcess[]> {
  const resolver = getServers()[0]!;
  for (const one of [AUTHORITY, resolver]) await inHost(netns, "ip", ["address", "add", one, "dev", "lo"]);
  return [
    startKnot(netns, `${dir}/authority`, [AUTHORITY, `${address}@${PORT}`]),
    startKnot(netns, `${dir}/cache`, [resolver]),
  ];
}

export async function addAddress(server: ServerStatus, host: string, address: string): Promise<void> {
  const input = `server ${server.address} ${PORT}\nzone example.test.\nadd ${host}. 60 A ${address}\nsend\n`;
  await eventually("the record is added", () => must("knsupdate", [], { input }));
}
