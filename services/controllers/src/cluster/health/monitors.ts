import { randomUUID } from "node:crypto";
import { createSocket } from "node:dgram";
import {
  MONITOR_PORT,
  formatIpv4,
  internalIpv4,
  ipv4Bounds,
  isNodeReady,
  parseIpv4,
  parseIpv4Cidr,
} from "@trireme/api";
import { untilNextPeriod } from "@trireme/base";
import { parseMonitorMessage } from "@trireme/contracts";
import type { Evidence } from "@trireme/health";
import type { ControllerContext } from "../../shared/context.ts";
import { ROUND_MS, Survey, type SurveyedMachine } from "./survey.ts";

/** Queries without a response are repeated at this interval. */
const TICK_MS = 1_000;
/** For the responses of 1,000 machines. The kernel may grant less, and the next tick then repeats the queries. */
const RECEIVE_BYTES = 2 ** 21;

/** Queries the monitors of all machines, and passes their evidence to `listener` every second. Returns its `stop`. */
export function watchMonitors(
  { caches, clock, log }: ControllerContext,
  listener: (evidence: ReadonlyMap<string, Evidence>) => void,
): () => void {
  const survey = new Survey();
  const now = () => ({ wall: clock.now(), monotonic: clock.monotonic() });
  const socket = createSocket({ type: "udp4", recvBufferSize: RECEIVE_BYTES });
  socket.on("error", (err) => log.warn("failed to query monitors", { err }));
  socket.on("message", (data) => {
    const message = parseMonitorMessage(data.toString());
    if (message?.type === "response") survey.receive(message, now());
  });
  let ticks = 0;
  const tick = (): void => {
    if (ticks++ % (ROUND_MS / TICK_MS) === 0) survey.startRound(machinesOf(caches), now(), randomUUID);
    for (const { address, query } of survey.pending()) {
      socket.send(JSON.stringify(query), MONITOR_PORT, address, (err) => {
        if (err) log.debug("failed to query monitor", { address, err });
      });
    }
    listener(survey.evidence(clock.monotonic()));
    cancel = clock.after(untilNextPeriod(clock, TICK_MS), tick);
  };
  let cancel = clock.after(0, tick);
  return () => {
    cancel();
    socket.close();
  };
}

/** A server that is also a node is one machine. */
function machinesOf({ endpointSlices, nodes }: ControllerContext["caches"]): SurveyedMachine[] {
  const machines = new Map<string, SurveyedMachine>();
  for (const { addresses, hostname } of endpointSlices.get("default", "kubernetes")?.endpoints ?? []) {
    const address = parseIpv4(addresses[0]);
    if (address !== undefined) machines.set(address, { name: hostname ?? address, address });
  }
  for (const one of nodes.list()) {
    const address = internalIpv4(one);
    const cidr = parseIpv4Cidr(one.spec?.podCIDR);
    const node = cidr && { gateway: formatIpv4(ipv4Bounds(cidr).first + 1), isReady: isNodeReady(one) };
    if (address !== undefined) machines.set(address, { name: one.metadata.name, address, node });
  }
  return [...machines.values()];
}
