import { type IngressCertificate, sharedCertificateOf, sharedCertificates, wildcardOf } from "@trireme/contracts";
import { type ServingCertificate, preferredCertificate, servingCertificate } from "@trireme/pki";
import type { ConfigWatcher, WatchedConfig } from "../../cluster/config-watch.ts";
import type { CertificateFile } from "./render.ts";

/** Haproxy limits the length of a line in its list of certificates. */
const MAX_EXCEPTIONS = 100;

/** Watches the Secrets with certificates and users. */
export class Secrets {
  private readonly watcher: ConfigWatcher;
  private readonly onChange: () => void;
  private watches = new Map<string, WatchedConfig>();
  /** By the data of a Secret, which each change replaces. A long chain takes many milliseconds to parse. */
  private readonly parsed = new WeakMap<object, ServingCertificate | undefined>();

  constructor(watcher: ConfigWatcher, onChange: () => void) {
    this.watcher = watcher;
    this.onChange = onChange;
  }

  /** Watches the given Secrets and stops all other watches. Returns whether every watch has synced. */
  follow(wanted: readonly { readonly namespace: string; readonly secret: string }[]): boolean {
    const next = new Map<string, WatchedConfig>();
    for (const { namespace, secret } of wanted) {
      const key = keyOf(namespace, secret);
      if (next.has(key)) continue;
      const present = this.watches.get(key);
      next.set(key, present ?? this.watcher.watch({ kind: "Secret", name: secret }, namespace, this.onChange));
    }
    for (const [key, watch] of this.watches) if (!next.has(key)) watch.stop();
    this.watches = next;
    return [...next.values()].every(({ hasSynced }) => hasSynced);
  }

  /** Returns one entry per valid TLS Secret, with all the hosts that use it. `names` have shared certificates. */
  certificates(wanted: readonly IngressCertificate[], names: readonly string[]): CertificateFile[] {
    const shared = new Map(sharedCertificates(names).map((one) => [one.host, this.certificateOf(one)]));
    const groups = Map.groupBy(wanted, ({ namespace, secret }) => keyOf(namespace, secret));
    const files = [...groups.values()].flatMap((group): CertificateFile[] => {
      const own = this.certificateOf(group[0]!);
      const served = group.filter((one) => {
        const name = sharedCertificateOf(names, one.host)?.host;
        return preferredCertificate(one, own, name && shared.get(name)) === own;
      });
      return own === undefined || served.length === 0 ? [] : [{ pem: own.pem, hosts: served.map(({ host }) => host) }];
    });
    const taken = files.flatMap(({ hosts }) => hosts);
    for (const [name, certificate] of shared) {
      if (certificate === undefined || taken.includes(name)) continue;
      const except = taken.filter((host) => wildcardOf(host) === name).slice(0, MAX_EXCEPTIONS);
      files.push({ pem: certificate.pem, hosts: [name], except });
    }
    return files;
  }

  private certificateOf({ namespace, secret }: IngressCertificate): ServingCertificate | undefined {
    const data = this.watches.get(keyOf(namespace, secret))?.data;
    if (data === undefined) return undefined;
    if (!this.parsed.has(data)) this.parsed.set(data, servingCertificate(Object.fromEntries(data)));
    return this.parsed.get(data);
  }

  dataOf(namespace: string, secret: string): Record<string, Uint8Array> {
    return Object.fromEntries(this.watches.get(keyOf(namespace, secret))?.data ?? []);
  }

  stop(): void {
    this.follow([]);
  }
}

const keyOf = (namespace: string, secret: string): string => `${namespace}/${secret}`;
