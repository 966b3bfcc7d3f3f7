import { NODES, type Node, REFRESH_COMPLETED, REFRESH_REQUESTED } from "@trireme/api";
import { type Clock, errorFrom } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { Informer } from "@trireme/controller";
import type { Logger } from "@trireme/telemetry";

const RETRY_MS = 3_000;

interface CertificateRefreshOptions {
  readonly name: string;
  readonly nodes: Pick<Informer<Node>, "get" | "onChange">;
  /** Fetches the trusted CAs and new certificates. Idempotent. */
  readonly refresh: () => Promise<void>;
  readonly client: ApiClient;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The node's part in a rotation of the CAs: refreshes when an annotation of its Node requests it, and confirms in another. */
export class CertificateRefresh {
  private readonly options: CertificateRefreshOptions;
  private completed: string | undefined;
  private isBusy = false;
  private unsubscribe: (() => void) | undefined;
  private cancel: (() => void) | undefined;

  constructor(options: CertificateRefreshOptions) {
    this.options = options;
  }

  start(): void {
    const { name, nodes } = this.options;
    this.unsubscribe = nodes.onChange(({ object }) => object.metadata.name === name && void this.check());
  }

  stop(): void {
    this.unsubscribe?.();
    this.unsubscribe = undefined;
    this.cancel?.();
  }

  private async check(): Promise<void> {
    const { client, clock, log, name, nodes, refresh } = this.options;
    const annotations = nodes.get("", name)?.metadata.annotations ?? {};
    const requested = annotations[REFRESH_REQUESTED];
    if (this.isBusy || [undefined, this.completed, annotations[REFRESH_COMPLETED]].includes(requested)) return;
    this.isBusy = true;
    try {
      await refresh();
      const body = { metadata: { annotations: { [REFRESH_COMPLETED]: requested } } };
      await client.resource<Node>(NODES).patch(name, { type: "merge", body });
      this.completed = requested;
    } catch (thrown) {
      log.warn("failed to refresh certificates", { err: errorFrom(thrown) });
    }
    this.isBusy = false;
    // Retries a failure, and handles a request that arrived in the meantime.
    this.cancel?.();
    if (this.unsubscribe !== undefined) this.cancel = clock.after(RETRY_MS, () => void this.check());
  }
}
