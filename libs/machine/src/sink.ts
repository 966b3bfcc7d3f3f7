import { ROUTE_PROTOCOL, type Ranges } from "./machine.ts";
import { runTool, tryTool } from "./tool.ts";

/** A bridge without ports, which discards the packets that are routed to it. */
export const SINK = "trireme-sink";
/** Loses against the pod bridge's route if the pod range is a single node's CIDR. */
const METRIC = 65_535;

/**
 * Routes the ranges of pods and Services to {@link SINK}. While the tunnel or the Service rules are missing, their
 * packets would otherwise follow the default route in clear text. The route must not be `unreachable`: the
 * kernel needs a route before it translates or rejects the node's own packets. Idempotent.
 */
export async function routeToSink({ podCidr, serviceCidr }: Ranges, address: string): Promise<void> {
  // No machine has this address. With a gateway, all destinations share one neighbour entry.
  const [gateway] = serviceCidr.split("/");
  const path = `via ${gateway} dev ${SINK} onlink src ${address} metric ${METRIC} proto ${ROUTE_PROTOCOL}`;
  const commands = [
    ...((await tryTool("ip", ["link", "show", SINK])) ? [] : [`link add ${SINK} type bridge`]),
    `link set ${SINK} up`,
    ...[podCidr, serviceCidr].map((range) => `route replace ${range} ${path}`),
  ];
  await runTool("ip", ["-batch", "-"], `${commands.join("\n")}\n`);
}
