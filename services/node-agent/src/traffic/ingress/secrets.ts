import { HTPASSWD_KEY, type IngressCertificate } from "@trireme/contracts";
import { servingPair } from "@trireme/pki";
import type { KeyValues } from "../../model/spec/environment.ts";
import type { ConfigWatcher, WatchedConfig } from "../../cluster/config-watch.ts";
import type { CertificateFile } from "./render.ts";

/** Watches the Secrets with certificates and users. */
export class Secrets {
  private readonly watcher: ConfigWatcher;
  private readonly onChange: () => void;
  private watches = new Map<string, WatchedConfig>();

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

  /** Returns one entry per valid TLS Secret, with all the hosts that use it. */
  certificates(wanted: readonly IngressCertificate[]): CertificateFile[] {
    return [...Map.groupBy(wanted, ({ namespace, secret }) => keyOf(namespace, secret))].flatMap(([key, group]) => {
      const data = this.watches.get(key)?.data;
      const pem = data && certificateOf(data);
      return pem === undefined ? [] : [{ pem, hosts: group.map(({ host }) => host) }];
    });
  }

  htpasswd(namespace: string, secret: string): string {
    return Buffer.from(this.watches.get(keyOf(namespace, secret))?.data?.get(HTPASSWD_KEY) ?? []).toString();
  }

  stop(): void {
    this.follow([]);
  }
}

const keyOf = (namespace: string, secret: string): string => `${namespace}/${secret}`;

function certificateOf(data: KeyValues): string | undefined {
  const text = (name: string): string => Buffer.from(data.get(name) ?? []).toString();
  const pair = servingPair(text("tls.crt"), text("tls.key"));
  return pair && pair.cert + pair.key;
}
