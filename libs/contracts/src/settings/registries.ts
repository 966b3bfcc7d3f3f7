import type { Setting } from "./setting.ts";

/** How nodes access an image registry. */
export interface RegistrySetting {
  /** Host and port. */
  readonly host: string;
  readonly scheme: "https" | "http";
  /** Mirror URLs, tried in order before the registry itself. */
  readonly mirrors: readonly string[];
  /** PEM-encoded CA certificates to trust for this host, in addition to the system roots. May be empty. */
  readonly ca: string;
}

const HOST = /^(https?:\/\/)?([a-z0-9](?:[a-z0-9.-]*[a-z0-9])?(?::\d{1,5})?)$/;
const MIRROR = /^https?:\/\/[a-z0-9](?:[a-z0-9.-]*[a-z0-9])?(?::\d{1,5})?(?:\/[\w./-]*)?$/;
const BEGIN = "-----BEGIN CERTIFICATE-----";
const END = "-----END CERTIFICATE-----";

/** Defines a setting that lists one registry and its mirrors per line, each followed by its CA certificates. */
export function registries(help: string): Setting<readonly RegistrySetting[]> {
  return {
    default: [],
    help,
    format: "lines of `HOST[:PORT] [MIRROR-URL...]`, each followed by the PEM certificates of the host's CAs, if any",
    parse: parseRegistries,
  };
}

function parseRegistries(text: string): readonly RegistrySetting[] | undefined {
  const found = new Map<string, RegistrySetting & { readonly certificates: string[] }>();
  let last: string[] | undefined;
  let isCertificate = false;
  for (const line of text.split("\n").map((one) => one.trim())) {
    if (isCertificate || line === BEGIN) {
      if (last === undefined || (isCertificate && line !== END && !/^[A-Za-z0-9+/]+={0,2}$/.test(line)))
        return undefined;
      last.push(line);
      isCertificate = line !== END;
      continue;
    }
    if (line === "" || line.startsWith("#")) continue;
    const [name = "", ...mirrors] = line.split(/\s+/);
    const [, prefix, host = ""] = HOST.exec(name) ?? [];
    if (host === "" || found.has(host) || !URL.canParse(`https://${host}`)) return undefined;
    if (!mirrors.every((url) => MIRROR.test(url) && URL.canParse(url))) return undefined;
    last = [];
    found.set(host, { host, scheme: prefix === "http://" ? "http" : "https", mirrors, ca: "", certificates: last });
  }
  if (isCertificate) return undefined;
  return [...found.values()].map(({ certificates, ...registry }) => ({
    ...registry,
    ca: certificates.map((line) => `${line}\n`).join(""),
  }));
}
