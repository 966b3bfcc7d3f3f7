/** The cluster's virtual IP, which the agents elect a holder for, and the hook that the holder runs. */
import { type Node, type NodeCondition, findCondition, isUnicastIpv4, parseIpv4 } from "@trireme/api";
import { choice, pattern } from "./setting.ts";

/** The hook's name in a node's data directory. Only root on that machine can write it, and no user of the API. */
export const ADDRESS_HOOK_FILE = "address-hook";

export const VIRTUAL_IP_SETTING = pattern(
  (text) => text === "" || (parseIpv4(text) === text && isUnicastIpv4(parseIpv4(text)!)),
  "an IPv4 address that no machine has",
  "",
  "One address for Ingresses, published ports and the API. It moves to another node when its holder fails.",
);

export const ADDRESS_HOOK_SETTING = choice(
  ["off", "on"],
  "off",
  `Whether the node with network.virtual-ip runs the program ${ADDRESS_HOOK_FILE} of its data directory. If that setting is empty, one elected node runs it.`,
);

/** Whether the nodes elect a holder. */
export function electsHolder(settings: { "network.virtual-ip": string; "network.address-hook": string }): boolean {
  return settings["network.virtual-ip"] !== "" || settings["network.address-hook"] === "on";
}

/** The type of a Node's condition. It is True on the holder, and False on the other candidates. */
export const ADDRESS_HOLDER = "AddressHolder";
/** The reason of {@link ADDRESS_HOLDER} while the hook cannot run, or its last run has failed. */
export const HOOK_FAILED = "HookFailed";

export const holderConditionOf = ({ status }: Node): NodeCondition | undefined => findCondition(status, ADDRESS_HOLDER);
