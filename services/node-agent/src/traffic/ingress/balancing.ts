/** Renders how a backend selects a pod, and the queue of the requests for which no pod is free. */
import type { Service } from "@trireme/api";
import { balancingOf } from "@trireme/contracts";
import { type Slots, serverName } from "./slots.ts";

/** Each waiting request holds a buffer, of which all namespaces share 9,000. */
export const MAX_QUEUE = 1000;
/** Long enough for new pods to start. */
const QUEUE_SECONDS = 30;

export const TOO_MANY_WAITING = 'return status 503 content-type text/plain string "too many requests are waiting"';

const QUEUE_RULES = [
  `  http-request ${TOO_MANY_WAITING} if { queue ge ${MAX_QUEUE} }`,
  `  timeout queue ${QUEUE_SECONDS}s`,
];

/** Renders the end of an HTTP backend. It follows the counting rules, so that a full queue counts as a failure. */
export function balancedServers(service: Service, slots: Slots, options: string): string[] {
  const { isEven, requestsPerPod } = balancingOf(service);
  return [
    "  http-request disable-l7-retry unless { method GET HEAD OPTIONS PUT DELETE }",
    ...(requestsPerPod === 0 ? [] : QUEUE_RULES),
    `  balance ${isEven ? "roundrobin" : "leastconn"}`,
    ...serverLines(slots, requestsPerPod === 0 ? options : `${options} maxconn ${requestsPerPod}`),
  ];
}

export function serverLines(slots: Slots, options: string): string[] {
  return slots.map((slot, index) => {
    const address = slot === undefined ? "0.0.0.0:0" : `${slot.ip}:${slot.port}`;
    return `  server ${serverName(index)} ${address}${options}${slot === undefined ? " disabled" : ""}`;
  });
}
