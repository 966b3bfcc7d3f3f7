import { isIP } from "node:net";
import { isUnicastIpv4, parseIpv4 } from "@trireme/api";
import type { ExternalNames } from "@trireme/machine";
import { cliError } from "../../shared/errors/problem.ts";

export interface ExternalNameOptions {
  readonly externalAddress?: string;
  readonly tlsSan?: readonly string[];
  readonly cloudProvider?: "external" | "none" | undefined;
  readonly providerId?: string;
}

const LABEL = "[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?";
const DNS_NAME = new RegExp(`^(\\*\\.)?(${LABEL}\\.)*(?!\\d+$)${LABEL}$`);

/** Applies the options to the names that a machine already has. Names are added; an empty value removes them. Pure. */
export function externalNamesOf(options: ExternalNameOptions, before: ExternalNames = {}): ExternalNames {
  const externalAddress = (options.externalAddress ?? before.externalAddress) || undefined;
  const address = parseIpv4(externalAddress);
  if (externalAddress !== undefined && (address === undefined || !isUnicastIpv4(address))) {
    throw cliError("usage", `--external-address ${externalAddress}: must be a unicast IPv4 address`, {
      fix: "use the machine's public address; add DNS names and IPv6 addresses of a server with --tls-san",
    });
  }
  const all = [...(before.tlsSans ?? []), ...(options.tlsSan ?? []).flatMap((one) => one.toLowerCase().split(","))];
  const names = [...new Set(all.slice(all.lastIndexOf("") + 1))];
  const invalid = names.find((name) => name.includes("%") || !(isIP(name) || DNS_NAME.test(name)));
  if (invalid !== undefined) {
    throw cliError("usage", `--tls-san ${invalid}: must be a DNS name or an IP address, without a scheme or port`);
  }
  return { externalAddress, tlsSans: names.length === 0 ? undefined : names, cloud: cloudOf(options, before) };
}

function cloudOf({ cloudProvider, providerId }: ExternalNameOptions, { cloud }: ExternalNames): ExternalNames["cloud"] {
  const next = cloudProvider === undefined ? cloud : cloudProvider === "external" ? (cloud ?? {}) : undefined;
  if (providerId === undefined) return next;
  if (next === undefined) throw cliError("usage", "--provider-id needs --cloud-provider external");
  if (/^[\w.+-]+:\/\/[\w./:@=+-]+$/.test(providerId)) return { providerId };
  throw cliError("usage", `--provider-id ${providerId}: must be PROVIDER://ID, such as hcloud://1234`);
}
