import type { TriremeError } from "@trireme/base";
import type { FirewallChain, NetworkCheck } from "@trireme/contracts";
import { type Firewall, POD_BRIDGE } from "@trireme/machine";
import { type CheckResult, fail, ok } from "./result.ts";

/** The outcome of a node's network check, or why it did not run. */
export type NetworkFact = NetworkCheck | { readonly error: Pick<TriremeError, "code" | "message"> };

export interface NetworkContext {
  /** Names the node if it is not this machine. */
  readonly node?: string;
  /** The machine's firewalls. They are the suspects if no chain was seen to drop a packet. */
  readonly firewalls?: readonly Firewall[];
  /** Turns a command into one that runs on the node. */
  readonly onNode?: (command: string) => string;
  /** Restarts the node's agent. */
  readonly restart?: string | undefined;
  /** Whether another result explains failed paths. */
  readonly isExplained?: boolean;
}

const PERMANENT = "add the same to the firewall's configuration, or its next reload reverts it";

const isForeign = ({ table }: FirewallChain): boolean => !table.startsWith("trireme-");

/** Whether a failure can end by itself: the agent is starting, or only the Ingress fails and no firewall is the cause. */
export function mayConverge(fact: NetworkFact): boolean {
  if ("error" in fact) return !["BadGateway", "Timeout"].includes(fact.error.code);
  const failed = fact.paths.filter(({ status }) => status === "failed").map(({ path }) => path);
  return failed.join() === "client to Ingress" && !fact.droppedBy.some(isForeign);
}

/** Returns one result per path, and one per cause of failed paths. Pure. */
export function checkNetwork(fact: NetworkFact, context: NetworkContext): CheckResult[] {
  const named = (check: string): string => (context.node === undefined ? check : `${context.node}: ${check}`);
  if ("error" in fact) {
    const message = `not checked: ${fact.error.message}`;
    return [fail(named("network"), message, "see agent.log of the node, or restart its agent", context.restart)];
  }
  const results = fact.paths.map(({ message, path, status }): CheckResult => {
    if (status === "failed") return { level: "fail", check: named(path), message };
    return { ...ok(named(path), message), level: status === "passed" ? "ok" : "skip" };
  });
  const failed = fact.paths.filter(({ status }) => status === "failed").map(({ path }) => path);
  const causes = failed.length === 0 ? [] : causesOf(fact.droppedBy, failed, context);
  const { onNode = (command) => command } = context;
  return [
    ...results,
    ...causes.map((one) => ({ ...one, check: named(one.check), command: one.command && onNode(one.command) })),
  ];
}

function causesOf(chains: readonly FirewallChain[], failed: readonly string[], context: NetworkContext): CheckResult[] {
  const { firewalls = [], isExplained = false, restart } = context;
  const foreign = chains.filter(isForeign);
  if (foreign.length > 0) {
    return foreign.map((chain) => {
      const message = `chain ${chain.chain} of table ${chain.family} ${chain.table} drops packets of the cluster`;
      if (chain.table !== "firewalld")
        return fail("firewall", message, `accept them; ${PERMANENT}`, accept(chain, failed));
      const command = firewalls.find(({ name }) => name === "firewalld")?.command;
      return fail("firewall", message, "add the pod range to firewalld's zone trusted", command);
    });
  }
  if (isExplained) return [];
  // The kernel does not trace legacy iptables like nftables.
  const suspects = firewalls.filter(({ isOpen, name }) => !isOpen || name.includes("legacy"));
  if (suspects.length > 0) {
    return suspects.map(({ command, name }) =>
      fail("firewall", `${name} may drop packets of the cluster`, `accept them; ${PERMANENT}`, command),
    );
  }
  const message = "no firewall of this node drops the packets";
  if (failed.every((path) => path.startsWith("pod to pod on "))) {
    const remedy = "run tri doctor on the other node; the network between them must carry UDP 4789 and 51871";
    return [fail("network", message, remedy)];
  }
  return [
    fail("network", message, "see agent.log, dns.log and ingress.log of the node, or restart its agent", restart),
  ];
}

/** Returns the command that accepts the traffic of the failed paths at the top of a chain. */
function accept({ family, table, chain }: FirewallChain, failed: readonly string[]): string {
  // iptables cannot list a table to which nft has added rules that it cannot express.
  const isIptables = family === "ip" && /^(filter|mangle|raw|nat)$/.test(table) && /^([A-Z]|ufw-)/.test(chain);
  const ofPods = failed.some((path) => path.startsWith("pod "));
  const matches = [
    ...(ofPods && !/^(OUTPUT|POSTROUTING)$/.test(chain) ? [[`-i ${POD_BRIDGE}`, `iifname ${POD_BRIDGE}`]] : []),
    ...(ofPods && !/^(INPUT|PREROUTING)$/.test(chain) ? [[`-o ${POD_BRIDGE}`, `oifname ${POD_BRIDGE}`]] : []),
    ...(failed.some((path) => path.startsWith("client ")) ? [["-m conntrack --ctstate DNAT", "ct status dnat"]] : []),
  ];
  return matches
    .map(([iptables, nft]) =>
      isIptables
        ? `iptables -t ${table} -I ${chain} ${iptables} -j ACCEPT`
        : `nft insert rule ${family} ${table} ${chain} ${nft} accept`,
    )
    .join(" && ");
}
