import { existsSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import type { RegistrySetting } from "@trireme/contracts";
import { createCa } from "@trireme/pki";
import { silentLogger } from "@trireme/telemetry";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { registryFiles, writeRegistryConfig } from "./registry-config.ts";

const registry = (host: string, change: Partial<RegistrySetting> = {}): RegistrySetting => ({
  host,
  scheme: "https",
  mirrors: [],
  ca: "",
  ...change,
});

describe("the configuration of registries", () => {
  let dir: string;
  beforeEach(() => {
    dir = mkdtempSync("/tmp/certs.d-");
  });
  afterEach(() => rmSync(dir, { recursive: true }));
  const write = (...registries: RegistrySetting[]): void => writeRegistryConfig(dir, registries, silentLogger);

  it("contains the server, its mirrors in order and their CAs", () => {
    const mirrors = ["http://m.example:5000", "https://p.example/v2/hub"];
    const files = registryFiles("/d", [registry("docker.io", { mirrors }), registry("p.example", { ca: "PEM" })]);
    expect(files.get("docker.io")!.config.split("\n").slice(1)).toEqual([
      'server = "https://registry-1.docker.io"',
      "",
      "[host]",
      "",
      '[host."http://m.example:5000"]',
      'capabilities = ["pull", "resolve"]',
      "",
      '[host."https://p.example/v2/hub"]',
      'capabilities = ["pull", "resolve"]',
      'ca = "/d/p.example/ca.pem"',
      "override_path = true",
      "",
    ]);
    expect(files.get("p.example")!.config).toContain('server = "https://p.example"\nca = "/d/p.example/ca.pem"\n');
  });

  it("is removed with its setting, except for files of an administrator", () => {
    mkdirSync(`${dir}/own.example`);
    writeFileSync(`${dir}/own.example/hosts.toml`, "own");
    write(registry("a.example"), registry("b.example"), registry("own.example"));
    expect(readdirSync(dir).toSorted()).toEqual(["a.example", "b.example", "own.example"]);
    write(registry("b.example"));
    expect(readdirSync(dir).toSorted()).toEqual(["b.example", "own.example"]);
    expect(readFileSync(`${dir}/own.example/hosts.toml`, "utf8")).toBe("own");
  });

  it("omits invalid certificates, with which containerd would reject all pulls", async () => {
    const { cert } = await createCa("test");
    const broken = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    write(registry("good", { ca: cert }), registry("bad", { ca: `${cert}\n${broken}` }));
    expect(readFileSync(`${dir}/good/ca.pem`, "utf8")).toBe(cert);
    expect(existsSync(`${dir}/bad/ca.pem`)).toBe(false);
    expect(readFileSync(`${dir}/bad/hosts.toml`, "utf8")).not.toContain("ca =");
  });
});
