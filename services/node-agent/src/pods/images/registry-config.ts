/** Configures containerd's registries (`certs.d/HOST/hosts.toml`). containerd reads the files at each pull. */
import { X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { errorFrom } from "@trireme/base";
import type { RegistrySetting } from "@trireme/contracts";
import { writePrivateFile } from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";

/** Header line that marks a file as managed by the agent. Files without it belong to the administrator. */
const MARK = "# Written by Trireme from the cluster setting images.registries.";

/** Writes each registry's configuration and removes stale entries. Preserves a hand-written hosts.toml. */
export function writeRegistryConfig(dir: string, registries: readonly RegistrySetting[], log: Logger): void {
  mkdirSync(dir, { recursive: true });
  const usable = registries.map((registry) => ({ ...registry, ca: validCa(registry, log) }));
  const files = registryFiles(dir, usable);
  // Certificates first, since the configuration refers to them.
  for (const [host, { ca }] of files) if (ca !== "") writePrivateFile(join(dir, host, "ca.pem"), ca);
  for (const [host, { config }] of files) {
    if (isOurs(dir, host)) writePrivateFile(join(dir, host, "hosts.toml"), config);
    else log.warn("ignoring cluster setting for a registry with a custom hosts.toml", { registry: host });
  }
  for (const host of readdirSync(dir)) {
    const isStale = !files.has(host) && existsSync(join(dir, host, "hosts.toml")) && isOurs(dir, host);
    if (isStale) rmSync(join(dir, host), { recursive: true });
  }
}

function isOurs(dir: string, host: string): boolean {
  const path = join(dir, host, "hosts.toml");
  return !existsSync(path) || readFileSync(path, "utf8").startsWith(MARK);
}

/** Returns the registry's CA bundle, or "" if a certificate is invalid, since containerd would fail every pull. */
function validCa({ host, ca }: RegistrySetting, log: Logger): string {
  try {
    for (const [pem] of ca.matchAll(/-----BEGIN[^-]*-----[^-]*-----END[^-]*-----/g)) new X509Certificate(pem);
    return ca;
  } catch (error) {
    log.warn("invalid certificate in images.registries", { registry: host, err: errorFrom(error) });
    return "";
  }
}

/** Returns the CA bundle and hosts.toml content for each registry host. */
export function registryFiles(
  dir: string,
  registries: readonly RegistrySetting[],
): ReadonlyMap<string, { readonly ca: string; readonly config: string }> {
  const withCa = new Set(registries.filter(({ ca }) => ca !== "").map(({ host }) => host));
  // A host's CA bundle is also used when that host is a mirror for another registry.
  const caLine = (host: string): string[] => (withCa.has(host) ? [`ca = "${join(dir, host, "ca.pem")}"`] : []);
  return new Map(
    registries.map(({ host, scheme, mirrors, ca }) => {
      const server = host === "docker.io" ? "registry-1.docker.io" : host;
      // containerd 1.6 ignores the file unless it has a `[host]` table.
      const lines = [MARK, `server = "${scheme}://${server}"`, ...caLine(host), "", "[host]"];
      for (const mirror of mirrors) {
        const [, , mirrorHost = "", version, project] = mirror.split("/");
        lines.push("", `[host."${mirror}"]`, `capabilities = ["pull", "resolve"]`, ...caLine(mirrorHost));
        // Mirrors that proxy several registries use URLs such as https://HOST/v2/PROJECT.
        if (version === "v2" && project) lines.push("override_path = true");
      }
      return [host, { ca, config: `${lines.join("\n")}\n` }];
    }),
  );
}
