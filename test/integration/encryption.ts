/**
 * Tests of the encrypted pod network, for any kernel. A switch joins two nodes with one pod each, and a stranger with
 * the address of node 1. Each datagram contains the name of its sender, and tcpdump shows which names arrive.
 */
import { type Node, WIREGUARD_KEY } from "@trireme/api";
import { afterAll, beforeAll, expect, it } from "vitest";

export interface EncryptionHost {
  /** Runs a bash script as root in a folder of its own. Returns its output, and throws if it fails. */
  readonly run: (script: string) => Promise<string>;
  /** The command that runs routes-harness.ts. */
  readonly harness: string;
}

const NAMESPACES = "switch stranger node1 node2 pod1 pod2";
const CLUSTER_IP = "10.96.0.7";

const FUNCTIONS = `set -e
prefix=trireme-wg-${process.pid}-
on() { nsenter --net="/run/netns/$prefix$1" "\${@:2}"; }
batch() { printf '%s\\n' "\${@:2}" | on $1 ip -batch -; }
# send FROM TO NAME. The sender's own kernel may refuse the datagram.
send() { on $1 bash -c "echo marker-$3 >/dev/udp/$2/9" || true; }
await() { timeout 60 sh -c 'until grep -qa "$0" "$1"; do sleep 0.1; done' "$@"; }
`;

const NETWORK = `
for name in ${NAMESPACES}; do ip netns add $prefix$name; batch $name 'link set lo up'; done
batch switch 'link add eth0 up type bridge' 'address add 192.0.2.254/24 dev eth0'
plug() { batch $1 "link add $3 up master $2 type veth peer name eth0 address 02:00:00:00:00:$4 netns $prefix$3"; }
for n in 1 2; do
  plug switch eth0 node$n 0$n
  batch node$n 'link set eth0 up' "address add 192.0.2.$n/24 dev eth0" 'route add default via 192.0.2.254'
  batch node$n 'link add cni0 up type bridge' "address add 10.244.$n.1/24 dev cni0"
  on node$n sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.{all,default,eth0}.rp_filter=0
  plug node$n cni0 pod$n 1$n
  batch pod$n 'link set eth0 up' "address add 10.244.$n.7/24 dev eth0" "route add default via 10.244.$n.1"
  mkdir -p node$n/sockets /run/wireguard
  head -c 32 /dev/urandom | base64 | tee node$n/wireguard.key | wg pubkey | cat
done
on node2 nft 'table ip service { chain translate { type nat hook prerouting priority -101
  ip daddr ${CLUSTER_IP} dnat to 10.244.2.7; }; }'
plug switch eth0 stranger 03
batch stranger 'link set eth0 arp off up' 'address add 192.0.2.1/24 dev eth0' 'route add default via 192.0.2.2' \\
  'neigh add 192.0.2.2 lladdr 02:00:00:00:00:02 dev eth0' \\
  'link add forged up type vxlan id 84 dstport 4789 remote 192.0.2.2' 'address add 10.244.1.7/32 dev forged' \\
  'neigh add 10.244.2.7 lladdr 02:54:c0:00:02:02 dev forged'`;

/** The node's own datagram takes the path of the ingress proxy and the relay. */
const HONEST = "send pod1 10.244.2.7 pod; send node1 10.244.2.7 node";
const FORGED = `
send stranger 10.244.2.7 bare
send stranger ${CLUSTER_IP} service
batch stranger 'route add 10.244.2.7 dev forged'
send stranger 10.244.2.7 vxlan
batch stranger 'route del 10.244.2.7'`;

/** Returns the names in the datagrams that pass the switch and that reach pod 2 while a script runs. */
async function capture({ run }: EncryptionHost, script: string): Promise<{ wire: string[]; pod: string[] }> {
  const output = await run(`${FUNCTIONS}
    for name in switch pod2; do
      : >$name.pcap
      on $name timeout 120 tcpdump -i eth0 -lnA --immediate-mode udp 2>&1 | cat >$name.pcap &
      await listening $name.pcap
    done
    ${script}
    # Datagrams may wait for a handshake.
    sleep 1
    send node2 192.0.2.254 END; await marker-END switch.pcap
    send node2 10.244.2.7 END; await marker-END pod2.pcap
    kill $(ip netns pids \${prefix}switch; ip netns pids \${prefix}pod2) || true
    grep -ao 'marker-[a-zA-Z]*' switch.pcap pod2.pcap | sort -u`);
  return {
    wire: output.match(/(?<=switch.pcap:marker-)[a-z]+/g) ?? [],
    pod: output.match(/(?<=pod2.pcap:marker-)[a-z]+/g) ?? [],
  };
}

/** Runs the route sync of both agents once. Each has its own folder for the socket of wireguard-go. */
async function sync({ harness, run }: EncryptionHost, keys: readonly string[], isEncrypted: boolean): Promise<void> {
  const nodes = [1, 2].map((n): Node => ({
    metadata: { name: `node${n}`, annotations: { [WIREGUARD_KEY]: keys[n - 1]! } },
    spec: { podCIDR: `10.244.${n}.0/24` },
    status: { addresses: [{ type: "InternalIP", address: `192.0.2.${n}` }] },
  }));
  await run(`${FUNCTIONS}
    for n in 1 2; do
      echo '${JSON.stringify({ nodes, isEncrypted })}' | on node$n unshare --mount sh -ec "
        mount --bind node$n/sockets /run/wireguard
        ${harness} node$n 192.0.2.$n node$n"
    done`);
}

/** Declares the tests, which depend on each other. */
export function testEncryption(host: EncryptionHost): void {
  let keys: string[];
  beforeAll(async () => {
    keys = (await host.run(FUNCTIONS + NETWORK)).split("\n");
  });
  afterAll(async () => {
    await host.run(`${FUNCTIONS}
      for name in ${NAMESPACES}; do ip netns pids $prefix$name | xargs -r kill; ip netns del $prefix$name; done`);
  });

  it("control: without encryption, a capture shows the markers, and forged datagrams reach a pod", async () => {
    await sync(host, keys, false);
    expect(await capture(host, HONEST)).toEqual({ wire: ["node", "pod"], pod: ["node", "pod"] });
    expect((await capture(host, FORGED)).pod).toEqual(["bare", "service", "vxlan"]);
  });

  it("with WireGuard, a capture between the nodes lacks the markers that the pod receives", async () => {
    await sync(host, keys, true);
    expect(await capture(host, HONEST)).toEqual({ wire: [], pod: ["node", "pod"] });
  });

  it("with WireGuard, a datagram with a node's forged source reaches no pod", async () => {
    expect(await capture(host, FORGED)).toEqual({ wire: ["bare", "service", "vxlan"], pod: [] });
  });

  it("sends nothing in clear text after a flush of nftables, also without the tunnel", async () => {
    const script = `${HONEST}; send pod1 ${CLUSTER_IP} service; send node1 ${CLUSTER_IP} relay`;
    expect(await capture(host, `on node1 nft flush ruleset; ${script}`)).toEqual({ wire: [], pod: ["node", "pod"] });
    expect(await capture(host, `batch node1 'link del trireme-wg'; ${script}`)).toEqual({ wire: [], pod: [] });
  });
}
