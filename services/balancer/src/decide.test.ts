import type { Node, Service } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { type CheckResult, UNKNOWN_HEALTH, decideHealth, nodePortsOf, orderNodes, readyNodesOf } from "./decide.ts";

function service(type: string, ports: readonly object[]): Service {
  return { metadata: { name: "s" }, spec: { type, ports } } as unknown as Service;
}

function node(name: string, ready: string, address?: string): Node {
  const addresses = address === undefined ? [] : [{ type: "InternalIP", address }];
  return {
    metadata: { name },
    status: { conditions: [{ type: "Ready", status: ready }], addresses },
  } as unknown as Node;
}

describe("nodePortsOf", () => {
  it("returns the TCP ports of NodePort and LoadBalancer Services", () => {
    const services = [
      service("NodePort", [
        { port: 80, nodePort: 30080 },
        { port: 53, nodePort: 30053, protocol: "UDP" },
      ]),
      service("LoadBalancer", [{ port: 443, nodePort: 30443, protocol: "TCP" }]),
      service("ClusterIP", [{ port: 1, nodePort: 30001 }]),
      service("NodePort", [{ port: 9 }]),
    ];
    expect([...nodePortsOf(services)]).toEqual([30080, 30443]);
    const status = { loadBalancer: { ingress: [{ ip: "10.0.0.1" }] } };
    expect([...nodePortsOf(services.map((one) => ({ ...one, status })))]).toEqual([30080, 30443, 443]);
  });
});

describe("readyNodesOf", () => {
  it("prefers Ready nodes, and returns all nodes if none is Ready", () => {
    const nodes = [node("a", "True", "10.0.0.1"), node("b", "Unknown", "10.0.0.2"), node("c", "True")];
    expect(readyNodesOf(nodes)).toEqual([{ name: "a", address: "10.0.0.1" }]);
    expect(readyNodesOf(nodes.slice(1))).toEqual([{ name: "b", address: "10.0.0.2" }]);
  });
});

describe("orderNodes", () => {
  const nodes = ["a", "b", "c"].map((name) => ({ name, address: name }));
  const order = (turn: number, failed: ReadonlyMap<string, number>, now: number): string =>
    orderNodes(nodes, turn, failed, now)
      .map((it) => it.name)
      .join("");

  it("rotates nodes, and puts those that failed recently last", () => {
    expect(order(1, new Map(), 0)).toBe("bca");
    expect(order(1, new Map([["b", 1000]]), 2000)).toBe("cab");
    expect(order(1, new Map([["b", 1000]]), 7000)).toBe("bca");
  });
});

describe("decideHealth", () => {
  const timeouts = (count: number): CheckResult[] => Array<CheckResult>(count).fill("timeout");

  function after(results: readonly CheckResult[], isAnotherReady = true): string {
    let health = UNKNOWN_HEALTH;
    const resets: number[] = [];
    for (const [i, result] of results.entries()) {
      const decision = decideHealth(health, result, isAnotherReady);
      health = decision.health;
      if (decision.resetConnections) resets.push(i);
    }
    return `${health.inRotation ? "in" : "out"}${resets.length === 0 ? "" : `, reset at ${resets.join(",")}`}`;
  }

  it("removes a server from the rotation that is not ready or responds late", () => {
    expect(after([])).toBe("out");
    expect(after(["ready"])).toBe("in");
    for (const result of ["notReady", "refused", "timeout"] as const) {
      expect(after(["ready", result])).toBe("out");
      expect(after(["ready", result, "ready"])).toBe("in");
    }
  });

  it("resets connections after 10 s without a response, if another server is ready", () => {
    expect(after(["ready", ...timeouts(19), "ready", ...timeouts(19)])).toBe("out");
    expect(after(["ready", ...timeouts(20)])).toBe("out, reset at 20");
    expect(after(["ready", ...timeouts(50)], false)).toBe("in");
  });

  it("keeps the connections of a late server that sends data, and the last server in the rotation", () => {
    expect(after(["ready", ...timeouts(19), "slow", ...timeouts(19)])).toBe("out");
    expect(after(["ready", "slow", "timeout"], false)).toBe("in");
    expect(after(["notReady", "timeout"], false)).toBe("out");
  });
});
