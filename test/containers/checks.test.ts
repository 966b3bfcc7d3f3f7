/** Goal: the suite's checks detect errors. Method: simulated errors, and compose files with unsupported fields. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { images } from "../../deploy/images/hosts/images.ts";
import { ROOT } from "../e2e/cluster.ts";
import { lostWrites, parallelRuns, wrongCounts } from "./checks.ts";
import { readCompose } from "./compose.ts";

const FILE = readFileSync(join(ROOT, "deploy/compose.yaml"), "utf8");

describe("deploy/compose.yaml", () => {
  const { machines, network } = readCompose(FILE, { NODE1_TOKEN: "tri1.x" });

  it("has three servers and two nodes, each with its own name, address and volume", () => {
    expect(machines.map(({ role }) => role)).toEqual(["server", "server", "server", "node", "node"]);
    for (const values of [
      machines.map(({ name }) => name),
      machines.map(({ address }) => address),
      machines.flatMap(({ volumes }) => Object.values(volumes)),
    ]) {
      expect(new Set(values).size).toBe(5);
    }
    const prefix = network.subnet.replace(/\d+\/\d+$/, "");
    for (const { name, hostname, address, environment } of machines) {
      expect(address.startsWith(prefix)).toBe(true);
      expect([hostname, environment.TRIREME_NAME, environment.TRIREME_ADDRESS]).toEqual([name, name, address]);
    }
  });

  it("uses the images that are built here, and the variables of the environment", () => {
    const built = new Set(images.map(({ name }) => name));
    for (const { image } of machines) expect(built).toContain(image);
    expect(machines.find(({ name }) => name === "node1")?.environment.TRIREME_TOKEN).toBe("tri1.x");
    expect(machines.find(({ name }) => name === "node2")?.environment.TRIREME_TOKEN).toBe("");
  });

  it.each([
    ["hostname: server2\n", "hostname: server2\n    privileged: true\n", /service server2: privileged/],
    ["networks:\n  fabric:\n", "networks:\n  other: {}\n  fabric:\n", /one network/],
    ["ipv4_address: 172.30.200.21", "", /needs one address/],
    ["condition: service_healthy", "condition: service_started", /service_started/],
    ["server1:/var/lib/trireme", "elsewhere:/var/lib/trireme", /no volume "elsewhere"/],
  ])("is rejected with an unsupported field or value: %s", (from, to, message) => {
    expect(FILE).toContain(from);
    expect(() => readCompose(FILE.replace(from, to), {})).toThrow(message);
  });
});

describe("an acknowledged write", () => {
  it("is lost if it is missing or has another value", () => {
    const acknowledged = new Map([
      ["a", "1"],
      ["b", "2"],
      ["c", "3"],
    ]);
    expect(lostWrites(acknowledged, new Map([...acknowledged, ["unknown", "4"]]))).toEqual([]);
    expect(
      lostWrites(
        acknowledged,
        new Map([
          ["a", "1"],
          ["b", "9"],
        ]),
      ),
    ).toEqual(["b is 9 and should be 2", "c is missing"]);
  });
});

describe("a pod of a StatefulSet", () => {
  const seen = (atMs: number, node: string, container: string) => ({ atMs, node, pod: "single-0", container });

  it("ran in parallel if its first container was observed again after the second one", () => {
    expect(parallelRuns([seen(0, "node1", "a"), seen(500, "node1", "a"), seen(900, "node2", "b")])).toEqual([]);
    expect(parallelRuns([seen(0, "node1", "a"), seen(900, "node2", "b"), seen(1_000, "node1", "a")])).toEqual([
      "single-0 ran in a on node1 and b on node2 for at least 0 ms",
    ]);
    expect(parallelRuns([seen(0, "node1", "a"), seen(900, "node1", "b"), seen(1_000, "node1", "a")])).toHaveLength(1);
  });

  it("is compared only with itself", () => {
    const other = { ...seen(500, "node2", "b"), pod: "single-1" };
    expect(parallelRuns([seen(0, "node1", "a"), other, seen(1_000, "node1", "a")])).toEqual([]);
  });
});

describe("containers", () => {
  it("must run exactly once, without others", () => {
    expect(wrongCounts(["a", "b"], ["b", "a"])).toEqual([]);
    expect(wrongCounts(["a", "a"], ["a"])).toEqual(["container a: runs 2 times, is in 1 pods"]);
    expect(wrongCounts(["a", "x"], ["a"])).toEqual(["container x: runs 1 times, is in 0 pods"]);
    expect(wrongCounts([], ["a"])).toEqual(["container a: runs 0 times, is in 1 pods"]);
  });
});
