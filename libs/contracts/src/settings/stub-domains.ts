import { type Ipv4, type Port, dnsSubdomainProblems, parseIpv4, parsePort } from "@trireme/api";
import type { Setting } from "./setting.ts";

/** A domain with dedicated name servers. */
export interface StubDomain {
  readonly domain: string;
  /** Name servers, in order of preference. */
  readonly servers: readonly { readonly address: Ipv4; readonly port: Port }[];
}

/** Defines a setting that lists one stub domain and its name servers per line. */
export function stubDomains(help: string): Setting<readonly StubDomain[]> {
  return {
    default: [],
    help,
    format: "lines of `DOMAIN ADDRESS[:PORT]...` with IPv4 addresses",
    parse: parseStubDomains,
  };
}

function parseStubDomains(text: string): readonly StubDomain[] | undefined {
  const found = new Map<string, StubDomain>();
  for (const line of text.split("\n").map((one) => one.trim())) {
    if (line === "" || line.startsWith("#")) continue;
    const [domain = "", ...words] = line.split(/\s+/);
    const servers = words.flatMap((word) => {
      const [host, port = "53", ...rest] = word.split(":");
      const server = { address: parseIpv4(host), port: parsePort(Number(port)) };
      return server.address === undefined || server.port === undefined || rest.length > 0
        ? []
        : [{ address: server.address, port: server.port }];
    });
    if (dnsSubdomainProblems(domain).length > 0 || found.has(domain)) return undefined;
    if (servers.length === 0 || servers.length < words.length) return undefined;
    found.set(domain, { domain, servers });
  }
  return [...found.values()];
}
