import { type KeyObject, X509Certificate } from "node:crypto";
import type { CertificateFilter, ClientCertificate } from "@trireme/overload";
import type { TlsFiles } from "./live-identity.ts";
import { certificatesIn } from "./rotation.ts";

const NAMES_SERVER = /^(?:system:apiserver|apiserver|nats):(.+)$/;
/** Kubernetes fixes these names, so the server is in the OU. */
const SERVER_IN_OU: readonly unknown[] = ["system:kube-scheduler", "system:kube-controller-manager"];

/** Returns the name of the server whose component a client certificate identifies, if any. */
export function serverNameOf({ subject: { CN, OU } = {} }: ClientCertificate): string | undefined {
  if (SERVER_IN_OU.includes(CN)) return typeof OU === "string" ? OU : undefined;
  return NAMES_SERVER.exec(String(CN))?.[1];
}

/**
 * A client certificate counts only while its CA is trusted and, if it is a server's, while that server is a member.
 * TLS alone would verify it once, in the handshake.
 */
export class ClientFilter implements CertificateFilter {
  private readonly isMember: (server: string) => boolean;
  private readonly listeners: (() => void)[] = [];
  /** Unset while the files are unchanged, since every handshake has then used the current CAs. */
  private trust: { readonly keys: KeyObject[]; readonly results: WeakMap<ClientCertificate, boolean> } | undefined;

  /** Call {@link recheck} when `isMember` may have changed. */
  constructor(files: Pick<TlsFiles, "ca" | "onChange">, isMember: (server: string) => boolean) {
    this.isMember = isMember;
    files.onChange?.(() => {
      const keys = certificatesIn(String(files.ca)).map((pem) => new X509Certificate(pem).publicKey);
      this.trust = { keys, results: new WeakMap() };
      this.recheck();
    });
  }

  accepts(certificate: ClientCertificate): boolean {
    const server = serverNameOf(certificate);
    return (server === undefined || this.isMember(server)) && this.isTrusted(certificate);
  }

  onChange(listener: () => void): void {
    this.listeners.push(listener);
  }

  /** Closes the connections whose certificates no longer count. */
  recheck(): void {
    for (const listener of this.listeners) listener();
  }

  private isTrusted(certificate: ClientCertificate): boolean {
    if (this.trust === undefined) return true;
    const { keys, results } = this.trust;
    if (!results.has(certificate)) {
      const parsed = new X509Certificate(certificate.raw!);
      results.set(
        certificate,
        keys.some((key) => parsed.verify(key)),
      );
    }
    return results.get(certificate)!;
  }
}
