/** Protection against overload: limits and fair queues for connections, handshakes, requests and CPU time. */
export { type ConnectionRequest, Handshakes, LimitedAgent } from "./client-handshakes.ts";
export { type CertificateFilter, type ClientCertificate, ConnectionGuard, connectionKey } from "./connection-guard.ts";
export { FairSet } from "./fair-set.ts";
export type { Flow, PriorityLevel } from "./flow.ts";
export { InFlightLimits, LEVELS, type Seat } from "./in-flight-limits.ts";
export { type Port, PortListener } from "./port-listener.ts";
export { RequestPacer } from "./request-pacer.ts";
export { dropResetCalls, dropResetStreams, http2ServersOf } from "./reset-streams.ts";
export { type ShareBounds, Shares } from "./shares.ts";
export { TimeSlice } from "./time-slice.ts";
export { WatchPacer } from "./watch-pacer.ts";
