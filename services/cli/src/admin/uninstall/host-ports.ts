/** The chains that the portmap plugin shares between all CNI networks. */
const SHARED = ["CNI-HOSTPORT-DNAT", "CNI-HOSTPORT-SETMARK", "CNI-HOSTPORT-MASQ"];
/** The comment on the rule of one pod in Trireme's network. */
const OWN = String.raw`name: \"trireme\"`;

/**
 * Returns the input for `iptables-restore --noflush` that removes the host ports of Trireme's pods from the output of
 * `iptables-save -t nat`. The shared chains are removed unless another network uses them. Empty if nothing is to do.
 */
export function hostPortRemoval(saved: string): string {
  const lines = saved.split("\n");
  const rules = lines.filter((line) => line.startsWith("-A "));
  const chainOf = (rule: string): string => rule.split(" ")[1]!;
  const targetOf = (rule: string): string => / -j (\S+)$/.exec(rule)?.[1] ?? "";
  const ports = rules.filter((rule) => chainOf(rule) === SHARED[0]);
  const own = ports.filter((rule) => rule.includes(OWN));
  const shared = own.length < ports.length ? [] : SHARED.filter((name) => saved.includes(`\n:${name} `));
  const chains = [...new Set([...own.map(targetOf), ...shared])];
  const jumps = rules.filter((rule) => chains.includes(targetOf(rule)) && !chains.includes(chainOf(rule)));
  if (chains.length === 0) return "";
  const commands = [
    ...jumps.map((rule) => rule.replace("-A", "-D")),
    ...["-F", "-X"].flatMap((command) => chains.map((chain) => `${command} ${chain}`)),
  ];
  return `*nat\n${commands.join("\n")}\nCOMMIT\n`;
}
