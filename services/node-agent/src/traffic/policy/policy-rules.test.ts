/**
 * Goal: a node's rules are derived from policies, pods and namespaces, and the cost of an update is independent of the
 * number of policies. test/integration/policy.test.ts checks what the rules do in the kernel.
 */
import type { Ipv4, Ipv4Cidr, Namespace, NetworkPolicy, Pod } from "@trireme/api";
import { ADMITS_PUBLISHED, ENFORCE_LABEL, TARGET_PORT, clusterSettings } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { withEnforcedLevels } from "./peers.ts";
import { PROXY_GID } from "../network/sources.ts";
import { type PolicyRules, policyRules } from "./policy-rules.ts";
import type { PolicyState } from "./selection.ts";
import { renderChanges } from "./render.ts";

const namespace = (name: string): Namespace => ({
  metadata: { name, labels: { "kubernetes.io/metadata.name": name } },
});
const pod = (name: string, app: string, port = 8080, at = "x"): Pod => ({
  metadata: { name, namespace: at, uid: name, labels: { app } },
  spec: { containers: [{ name: "c", ports: [{ name: "http", containerPort: port }] }] },
});
const policy = (spec: NetworkPolicy["spec"], name = "p"): NetworkPolicy => ({
  metadata: { name, namespace: "x" },
  spec,
});

const LOCAL = "10.244.1.2" as Ipv4;
const web = pod("web", "web");
const db = pod("db", "db", 5432, "y");
const state = (...policies: readonly NetworkPolicy[]): PolicyState => ({
  policies,
  namespaces: ["x", "y", "kube-system"].map(namespace),
  peers: new Map([
    [LOCAL, web],
    ["10.244.2.3" as Ipv4, db],
  ]),
  local: new Map([[LOCAL, web]]),
  nodes: ["192.0.2.21" as Ipv4],
  podCidrs: ["10.244.1.0/24", "10.244.2.0/24"] as Ipv4Cidr[],
  aliases: [
    ["192.0.2.21" as Ipv4, "10.244.1.0" as Ipv4],
    ["192.0.2.22" as Ipv4, "10.244.2.0" as Ipv4],
  ],
});

/** Returns the nftables rules of the policies that apply to the local pod, with the elements of their sets. */
function linesOf(rules: PolicyRules, direction: "ingress" | "egress"): string[] | undefined {
  const chain = rules[direction].get(LOCAL);
  if (chain === undefined) return undefined;
  return rules.chains.get(chain)!.flatMap((jump) => {
    const lines = rules.chains.get(jump.replace("jump ", "")) ?? [];
    return lines.map((line) =>
      line.replaceAll(/@([\w-]+)/g, (_, name: string) => `(${[...rules.sets.get(name)!.elements].join(" ")})`),
    );
  });
}

const CLIENT = "ct original ip saddr";
const SERVER = "ct reply ip saddr";
const PORT = "ct reply proto-src";
const dns = { namespaceSelector: {}, podSelector: { matchLabels: { "k8s-app": "kube-dns" } } };

const proxy = { namespaceSelector: {}, podSelector: { matchLabels: { "app.kubernetes.io/name": "ingress" } } };

describe("policyRules", () => {
  it.each<[string, NetworkPolicy["spec"], string[] | undefined, string[] | undefined]>([
    ["an empty policy isolates ingress", {}, [], undefined],
    ["another pod is not isolated", { podSelector: { matchLabels: { app: "db" } } }, undefined, undefined],
    ["egress rules imply the type Egress", { egress: [{}] }, [], ["accept"]],
    ["policyTypes override it", { egress: [{}], policyTypes: ["Ingress"] }, [], undefined],
    ["a rule without peers allows all", { ingress: [{}] }, ["accept"], undefined],
    [
      "a podSelector alone means the own namespace",
      { ingress: [{ from: [{ podSelector: {} }] }] },
      [`${CLIENT} (${LOCAL}) accept`],
      undefined,
    ],
    [
      "a namespaceSelector",
      { ingress: [{ from: [{ namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": "y" } } }] }] },
      [`${CLIENT} (10.244.2.3) accept`],
      undefined,
    ],
    [
      "a named port has the number of the server",
      { policyTypes: ["Egress"], egress: [{ ports: [{ port: "http" }] }] },
      undefined,
      [
        `meta l4proto tcp ${PORT} 8080 ${SERVER} (${LOCAL}) accept`,
        `meta l4proto tcp ${PORT} 5432 ${SERVER} (10.244.2.3) accept`,
        `meta l4proto tcp ${PORT} 10880 ${SERVER} (192.0.2.21) accept`,
      ],
    ],
    [
      "overlapping ports are merged",
      {
        ingress: [{ ports: [{ port: 80, endPort: 90 }, { port: 85, endPort: 99 }, { port: 7 }, { protocol: "UDP" }] }],
      },
      [`meta l4proto tcp ${PORT} { 7, 80-99 } accept`, "meta l4proto udp accept"],
      undefined,
    ],
    [
      "exceptions, host bits and IPv6 of blocks",
      {
        ingress: [
          { from: [{ ipBlock: { cidr: "10.0.0.9/29", except: ["10.0.0.10/31"] } }, { ipBlock: { cidr: "::/0" } }] },
        ],
      },
      [`${CLIENT} (10.0.0.8-10.0.0.9 10.0.0.12-10.0.0.15) accept`],
      undefined,
    ],
    [
      "an invalid exception allows nothing",
      { ingress: [{ from: [{ ipBlock: { cidr: "10.0.0.0/8", except: ["10.0.0.0/33"] } }] }] },
      [],
      undefined,
    ],
    [
      "a block with a node contains its address in tunnels",
      { ingress: [{ from: [{ ipBlock: { cidr: "192.0.2.21/32" } }] }] },
      [`${CLIENT} (10.244.1.0 192.0.2.21) accept`],
      undefined,
    ],
    [
      "a block without a node does not contain its address in tunnels",
      { ingress: [{ from: [{ ipBlock: { cidr: "10.244.0.0/22", except: ["10.244.0.0/24"] } }] }] },
      [`${CLIENT} (10.244.1.1-10.244.1.255 10.244.2.1-10.244.3.255) accept`],
      undefined,
    ],
    [
      "the DNS of the nodes is selected like pods, on its port only",
      { policyTypes: ["Egress"], egress: [{ to: [dns] }] },
      undefined,
      [
        `${SERVER} () accept`,
        `meta l4proto udp ${PORT} 53 ${SERVER} (192.0.2.21) accept`,
        `meta l4proto tcp ${PORT} 53 ${SERVER} (192.0.2.21) accept`,
      ],
    ],
    [
      "a named port without peers includes the DNS of the nodes",
      { policyTypes: ["Egress"], egress: [{ ports: [{ port: "dns", protocol: "UDP" }] }] },
      undefined,
      [`meta l4proto udp ${PORT} 53 ${SERVER} (192.0.2.21) accept`],
    ],
    [
      "the proxies for Ingresses are selected like pods",
      { ingress: [{ from: [proxy], ports: [{ port: 8080 }] }] },
      [
        `meta l4proto tcp ${PORT} { 8080 } ${CLIENT} () accept`,
        `meta l4proto tcp ${PORT} { 8080 } ${CLIENT} (10.244.1.1 10.244.2.1) accept`,
        `meta l4proto tcp ${PORT} { 8080 } meta skgid ${PROXY_GID} accept`,
      ],
      undefined,
    ],
    [
      "text of objects never reaches nft",
      {
        ingress: [
          {
            from: [{ ipBlock: { cidr: "10.0.0.0/8 } ; flush ruleset" } }],
            ports: [{ port: "} ; flush ruleset" }, { protocol: "x } " }],
          },
        ],
      },
      [],
      undefined,
    ],
  ])("%s", (_, spec, ingress, egress) => {
    const rules = policyRules(state(policy({ podSelector: {}, ...spec })));
    expect([linesOf(rules, "ingress"), linesOf(rules, "egress")]).toEqual([ingress, egress]);
  });
});

describe("renderChanges", () => {
  const many = Array.from({ length: 1000 }, (_, index) =>
    policy(
      { podSelector: {}, ingress: [{ from: [{ podSelector: { matchLabels: { app: `a${index}` } } }] }] },
      `p${index}`,
    ),
  );

  it("changes one element for a new peer, with 10 and with 1,000 policies", () => {
    for (const count of [10, 1000]) {
      const before = state(...many.slice(0, count));
      const peers = new Map([...before.peers, ["10.244.2.9" as Ipv4, pod("new", "a7")]]);
      const commands = renderChanges(policyRules(before), policyRules({ ...before, peers }));
      expect(commands).toEqual([expect.stringMatching(/^add element ip trireme-policy peers-\w+ { 10\.244\.2\.9 }$/)]);
    }
  });

  it("changes nothing without a change, and undoes each change", () => {
    const none = policyRules(state());
    const some = policyRules(state(...many.slice(0, 3)));
    expect(renderChanges(some, policyRules(state(...many.slice(0, 3))))).toEqual([]);
    const verbs = (commands: readonly string[], verb: string): number =>
      commands.filter((command) => new RegExp(`^${verb} (?:chain|set)`).test(command)).length;
    expect(verbs(renderChanges(none, some), "add")).toBe(verbs(renderChanges(some, none), "delete"));
  });
});

describe("the policies of projects", () => {
  it.each([
    ["other", []],
    [ADMITS_PUBLISHED, [`meta l4proto tcp ${PORT} { 81 } accept`]],
  ])("with the annotation %s", (key, lines) => {
    const annotations = { [`${TARGET_PORT}tcp-80`]: "81", [`${TARGET_PORT}tcp-90`]: "1 } accept" };
    const local = new Map([[LOCAL, { ...web, metadata: { ...web.metadata, annotations } }]]);
    const closed = { metadata: { name: "p", namespace: "x", annotations: { [key]: "true" } }, spec: {} };
    expect(linesOf(policyRules({ ...state(closed), local }), "ingress")).toEqual(lines);
  });

  it("see the cluster's Pod Security level in a namespace without its own", () => {
    const all = [namespace("x"), { metadata: { name: "y", labels: { [ENFORCE_LABEL]: "privileged" } } }];
    const seen = withEnforcedLevels(all, clusterSettings({ "pod-security.enforce": "baseline" }));
    expect(seen.map(({ metadata }) => metadata.labels?.[ENFORCE_LABEL])).toEqual(["baseline", "privileged"]);
  });
});
