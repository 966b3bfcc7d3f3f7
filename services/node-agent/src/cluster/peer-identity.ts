import type { TLSSocket } from "node:tls";
import type { Node } from "@trireme/api";
import { type Clock, TriremeError, errorFrom } from "@trireme/base";
import { type ApiClient, errorFromResponse } from "@trireme/client";
import { type LiveIdentity, NODE_CA_PATH, type ServingTls, isOfNodeAuthority, tlsPeerOf } from "@trireme/pki";
import type { Logger, MetricsAuthorizer } from "@trireme/telemetry";

/** Interval between attempts to fetch the node CA. */
const RETRY_MS = 5_000;

export interface PeerIdentityOptions {
  /** The node's certificate and key, and the CA that signs server certificates. */
  readonly identity: Pick<LiveIdentity, "ca" | "cert" | "key" | "onChange">;
  readonly client: ApiClient;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * The node's TLS identity for connections with servers and other nodes. Node certificates are signed by a separate CA,
 * so other nodes are not trusted until that CA has been fetched from an apiserver.
 */
export class PeerIdentity implements ServingTls {
  private readonly options: PeerIdentityOptions;
  private readonly listeners = new Set<() => void>();
  private nodeAuthority: Buffer = Buffer.alloc(0);
  private cancel: (() => void) | undefined;
  private stopped = false;
  /** Resolves once other nodes are trusted. */
  readonly synced: Promise<void>;
  private onSynced: () => void = () => undefined;

  constructor(options: PeerIdentityOptions) {
    this.options = options;
    this.synced = new Promise((resolve) => (this.onSynced = resolve));
  }

  get ca(): Buffer {
    return Buffer.concat([this.options.identity.ca, this.nodeAuthority]);
  }

  get cert(): Buffer {
    return this.options.identity.cert;
  }

  get key(): Buffer {
    return this.options.identity.key;
  }

  onChange(listener: () => void): () => void {
    const stop = this.options.identity.onChange(listener);
    this.listeners.add(listener);
    return () => {
      stop();
      this.listeners.delete(listener);
    };
  }

  start(): void {
    void this.load();
  }

  stop(): void {
    this.stopped = true;
    this.cancel?.();
  }

  /** Fetches the certificates of the node CA. */
  async refresh(): Promise<void> {
    const { body, status } = await this.options.client.raw("GET", NODE_CA_PATH);
    if (status !== 200) throw errorFromResponse(status, body);
    this.nodeAuthority = body;
    for (const listener of this.listeners) listener();
    this.onSynced();
  }

  private async load(): Promise<void> {
    const { clock, log } = this.options;
    try {
      await this.refresh();
    } catch (thrown) {
      log.warn("failed to fetch node CA certificate; backups and moves wait for it", { err: errorFrom(thrown) });
      if (!this.stopped) this.cancel = clock.after(RETRY_MS, () => void this.load());
    }
  }
}

/** Rejects client certificates issued by the node CA, which grant access only to pushed images and network checks. */
export function rejectPeers(authorize: MetricsAuthorizer): MetricsAuthorizer {
  return async (request) => {
    if (isOfNodeAuthority(tlsPeerOf(request.socket).certificate ?? {})) {
      throw new TriremeError(
        "Unauthorized",
        "Unauthorized: certificates of nodes are only accepted for pushed images and network checks",
      );
    }
    return authorize(request);
  };
}

/**
 * Authenticates an apiserver or a node by its client certificate, or throws Forbidden. `node` is undefined for an
 * apiserver. A removed node's certificate stays valid until it expires, so the Node object must also exist.
 */
export function callerOf(
  socket: TLSSocket,
  nodes: { get(namespace: string, name: string): Node | undefined },
): { readonly node?: string } {
  const { certificate } = tlsPeerOf(socket);
  const { CN = "", O = "" } = (certificate?.subject ?? {}) as { CN?: string; O?: string };
  if (certificate !== undefined && O === "system:apiservers" && !isOfNodeAuthority(certificate)) return {};
  const node = /^system:node:(.+)$/.exec(CN)?.[1];
  const isNode = O === "system:nodes" && node !== undefined;
  if (isNode && nodes.get("", node) !== undefined) return { node };
  throw new TriremeError("Forbidden", "only apiservers and nodes of the cluster may use this path");
}
