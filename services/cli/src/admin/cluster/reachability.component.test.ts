// Goal: a machine can join a server whose own iptables deny all but ssh. Method: real rules in a network namespace.
import { runProgram } from "@trireme/system";
import { expect, it } from "vitest";
import { FACTS_SCRIPT, parseFacts } from "./facts.ts";
import { joinRule } from "./reachability.ts";

const SSH = "iptables -A INPUT -p tcp --dport 22 -j ACCEPT";
/** As in the images of Oracle Cloud. */
const REJECT = "iptables -A INPUT -j REJECT --reject-with icmp-host-prohibited";

const inNamespace = (...lines: string[]): Promise<string> =>
  runProgram(["unshare", "--net", "sh", "-ec", ["ip link set lo up", SSH, ...lines].join("\n")]);

it.each([
  [REJECT, "iptables"],
  ["iptables -P INPUT DROP", "iptables"],
  ["iptables -A INPUT -s 192.0.2.1 -j DROP", undefined],
])("after %s, the firewall is %s", async (rule, firewall) => {
  // ufw and firewalld would report those of this machine.
  const script = FACTS_SCRIPT.split("\n").filter((line) => line.startsWith("iptables"));
  expect(parseFacts(await inNamespace(rule, ...script, "true"), 0, 0).firewall).toBe(firewall);
});

it("opens the API for the joining machine, and closes it again", async () => {
  const { add, remove } = joinRule("iptables", "127.0.0.1");
  const connect = "bash -c ': </dev/tcp/127.0.0.1/6443' 2>&1 | grep -om1 'refused\\|No route'";
  const replies = "iptables -A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT";
  const output = await inNamespace(replies, REJECT, connect, add, connect, remove, connect);
  expect(output.trim().split("\n")).toEqual(["No route", "refused", "No route"]);
});
