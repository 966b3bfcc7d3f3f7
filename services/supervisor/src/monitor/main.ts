/** The monitor of one machine. It never logs after its start, since the log is on the disk that it reports on. */
import { createSocket } from "node:dgram";
import { existsSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { INGRESS_PORTS, MONITOR_PORT, ipv4Contains, parseIpv4, parseIpv4Cidr } from "@trireme/api";
import {
  STANDALONE_PERIOD_MS,
  assert,
  ignoringSync,
  repeat,
  systemClock as clock,
  untilNextPeriod,
} from "@trireme/base";
import { flag, parseConfigOrExit } from "@trireme/config";
import { PROBE_MS, parseMonitorMessage } from "@trireme/contracts";
import {
  POD_BRIDGE,
  isAlive,
  isAllowedSource,
  isAnnounced,
  isCpuStarved,
  isKernelSilent,
  isWanted,
  knownServers,
  readAllowList,
  readHostFile,
  readPidFile,
  watchAllowList,
} from "@trireme/machine";
import { readSpec } from "../supervisor.ts";
import { DiskProbe } from "./disks.ts";
import { sharedProbes } from "./probes.ts";
import { type ProcessHistory, failingProcesses, recordSamples } from "./processes.ts";
import { proxyResponds } from "./proxy.ts";
import { Responder } from "./responder.ts";

const INTERVAL_MS = { processes: 5_000, disks: 10_000 };
/** For the pings and pongs of one round, while this process waits for a processor. */
const RECEIVE_BYTES = 2 ** 20;

const { dir, address, onNode } = parseConfigOrExit("monitor", {
  dir: flag.string({ help: "Data directory of the machine." }),
  address: flag.string({ help: "Address of the machine." }),
  onNode: flag.boolean({ help: "Listen on all addresses, which include those of the pod network.", default: false }),
});
const file = readHostFile(dir);
const podCidr = parseIpv4Cidr(file?.podCidr);
assert(file !== undefined && podCidr !== undefined, "the machine has joined a cluster");

const disks = new DiskProbe(dir, clock);
let histories: ProcessHistory[] = [];
let isProxySilent = false;
let servers = file.servers;
let allowed = readAllowList(dir);
// A new candidate for the virtual IP takes the address if the holder ignores its pings for a few seconds.
watchAllowList(dir, () => ignoringSync("EIO", () => (allowed = readAllowList(dir))));

function sample(): void {
  // A read from a stalled disk would block this thread, unless the file is cached.
  if (disks.fault !== undefined && disks.fault.fault !== "Full") return;
  servers = knownServers(dir, file!);
  const supervisor = { name: "supervisor", pidFile: `${dir}/run/supervisor.pid` };
  const wanted = readSpec(`${dir}/supervisor.json`).children.filter(isWanted);
  const samples = [...(existsSync(supervisor.pidFile) ? [supervisor] : []), ...wanted].map(({ name, pidFile }) => {
    const id = readPidFile(pidFile);
    return { name, instance: `${id?.pid} ${id?.startTime}`, isAlive: id !== undefined && isAlive(id) };
  });
  histories = recordSamples(histories, samples, clock.monotonic());
}

async function checkProxy(): Promise<void> {
  const isNeeded = histories.some(({ name }) => name === "ingress");
  isProxySilent = isNeeded && !(await proxyResponds(address, INGRESS_PORTS.http));
}

const socket = createSocket({ type: "udp4", recvBufferSize: RECEIVE_BYTES });
const responder = new Responder({
  status: () => ({
    disk: disks.fault,
    ...failingProcesses(histories),
    hasPods: POD_BRIDGE in networkInterfaces(),
    isCpuStarved: isCpuStarved(),
    isProxySilent,
  }),
  isServer: (from) => from === address || from.startsWith("127.") || servers.some((one) => one.address === from),
  isInPodNetwork: (peer) => ipv4Contains(podCidr, parseIpv4(peer)!),
  isMachine: (one) => allowed.machines.some((machine) => machine === one),
  probe: sharedProbes(clock, (one) => isKernelSilent(one, PROBE_MS)),
  isAnnounced,
  // A datagram that cannot be sent is lost, which is the evidence.
  send: (message, to, port = MONITOR_PORT) => socket.send(JSON.stringify(message), port, to, () => undefined),
  now: () => clock.now(),
});
socket.on("message", (data, from) => {
  // The perimeter drops these datagrams too, but another program can flush it.
  if (!isAllowedSource(allowed, from.address)) return;
  const message = parseMonitorMessage(data.toString());
  if (message !== undefined && from.port !== 0) responder.receive(message, from.address, from.port);
});
socket.bind(MONITOR_PORT, onNode ? "0.0.0.0" : address);

sample();
void disks.probe();
// The probe reports a disk that fails.
setInterval(() => {
  ignoringSync("EIO", sample);
  void checkProxy();
}, INTERVAL_MS.processes);
// At the time of the store's periodic writes, so that they share a commit of the file system's journal.
const untilProbe = (): number =>
  untilNextPeriod(clock, allowed.machines.every((one) => one === address) ? STANDALONE_PERIOD_MS : INTERVAL_MS.disks);
repeat(clock, new AbortController().signal, untilProbe, () => disks.probe());
