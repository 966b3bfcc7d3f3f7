import type { ConfigMap } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { evictionThresholds } from "./eviction.ts";
import { CLUSTER_SETTINGS, clusterSettings, describeClusterSettings, validateClusterSettings } from "./settings.ts";

const configMap = (data: Record<string, string>): ConfigMap => ({ data }) as unknown as ConfigMap;
const errors = (data: Record<string, string>, old?: Record<string, string>): string[] =>
  validateClusterSettings(configMap(data), old === undefined ? undefined : configMap(old)).map(
    ({ field, message }) => `${field}: ${message}`,
  );

describe("cluster settings", () => {
  it("have defaults", () => {
    expect(clusterSettings(undefined)).toEqual(clusterSettings({}));
    expect(clusterSettings(undefined)["pods.pids-limit"]).toBe(4096);
    expect(clusterSettings({ "pods.pids-limit": "100" })["pods.pids-limit"]).toBe(100);
    expect(clusterSettings({ "pods.pids-limit": "-1" })["pods.pids-limit"]).toBe(-1);
    expect(clusterSettings({ "pods.pids-limit": "many" })["pods.pids-limit"]).toBe(4096);
    expect(clusterSettings({ "pod-security.exempt-namespaces": "a, b," })["pod-security.exempt-namespaces"]).toEqual([
      "a",
      "b",
    ]);
  });

  it("reject unknown keys with a suggestion, and invalid values with the expected format", () => {
    expect(errors({ "pod-security.enforc": "baseline" })).toEqual([
      'data[pod-security.enforc]: Invalid value: "pod-security.enforc": unknown setting, did you mean "pod-security.enforce"?',
    ]);
    expect(errors({ colour: "red" })[0]).toContain(
      'data[colour]: Unsupported value: "colour": supported values: "pod-',
    );
    expect(errors({ toString: "x" })).toHaveLength(1);
    expect(errors({ "pod-security.enforce": "strict", "pods.pids-limit": "3" })).toEqual([
      'data[pod-security.enforce]: Invalid value: "strict": must be privileged, baseline or restricted',
      'data[pods.pids-limit]: Invalid value: "3": must be an integer from 64 to 4194304, or -1 for no limit',
    ]);
  });

  it("contain stub domains with their servers", () => {
    const text = "corp.example 10.0.0.1 10.0.0.2:5353\n\n# Local\nlan 192.0.2.1\n";
    expect(clusterSettings({ "dns.stub-domains": text })["dns.stub-domains"]).toEqual([
      {
        domain: "corp.example",
        servers: [
          { address: "10.0.0.1", port: 53 },
          { address: "10.0.0.2", port: 5353 },
        ],
      },
      { domain: "lan", servers: [{ address: "192.0.2.1", port: 53 }] },
    ]);
    const invalid = [
      "corp",
      "corp ns.corp",
      "corp 10.0.0.1:0",
      "corp 10.0.0.1:53:1",
      "a_b 10.0.0.1",
      "a 1.1.1.1\na 2.2.2.2",
    ];
    for (const one of invalid) expect(errors({ "dns.stub-domains": one }), one).toHaveLength(1);
  });

  it("contain registries with mirrors and CAs", () => {
    const pem = "-----BEGIN CERTIFICATE-----\nMIIB+/aa\nAA==\n-----END CERTIFICATE-----\n";
    const text = `# Mirrors\ndocker.io  https://m.example:5000 https://n.example/v2/hub\n\nr.example:5000\n${pem}${pem}http://plain`;
    expect(clusterSettings({ "images.registries": text })["images.registries"]).toEqual([
      {
        host: "docker.io",
        scheme: "https",
        mirrors: ["https://m.example:5000", "https://n.example/v2/hub"],
        ca: "",
      },
      { host: "r.example:5000", scheme: "https", mirrors: [], ca: `${pem}${pem}` },
      { host: "plain", scheme: "http", mirrors: [], ca: "" },
    ]);
    const invalid = [
      "..",
      "a/b",
      "a m.example",
      'a https://"',
      "a\na",
      pem,
      `a\n${pem.slice(0, 40)}`,
      `a\n${pem.replace("+", '"')}`,
    ];
    for (const one of invalid) expect(errors({ "images.registries": one }), one).toHaveLength(1);
  });

  it("contain eviction thresholds in kubelet's format", () => {
    expect(evictionThresholds(CLUSTER_SETTINGS["nodes.eviction-hard"].default)).toHaveLength(4);
    expect(evictionThresholds("memory.available<1.5Gi, pid.available<5%")).toEqual([
      { signal: "memory.available", least: { amount: 1.5 * 1024 ** 3 } },
      { signal: "pid.available", least: { share: 0.05 } },
    ]);
    for (const text of ["memory<1Gi", "memory.available", "memory.available<101%", "memory.available<1Q", "a<1,a<2"]) {
      expect(errors({ "nodes.eviction-hard": text }), text).toHaveLength(1);
    }
    expect(errors({ "nodes.eviction-hard": "" })).toEqual([]);
    expect(errors({ "nodes.eviction-pressure-transition-seconds": "-1" })).toHaveLength(1);
  });

  it("permit sysctls with a namespace of their own only", () => {
    expect(errors({ "pods.allowed-unsafe-sysctls": "kernel.msg*, net.core.somaxconn,fs.mqueue.*" })).toEqual([]);
    for (const name of ["kernel.panic", "vm.swappiness", "*", "net"]) {
      expect(errors({ "pods.allowed-unsafe-sysctls": name }), name).toHaveLength(1);
    }
  });

  it("accept entries that did not change", () => {
    expect(errors({ newer: "x", "pods.pids-limit": "100" }, { newer: "x" })).toEqual([]);
    expect(errors({ newer: "y" }, { newer: "x" })).toHaveLength(1);
  });

  it("are described in one line each", () => {
    expect(describeClusterSettings().split("\n")).toHaveLength(Object.keys(CLUSTER_SETTINGS).length);
  });
});
