import { ApiException, CoordinationV1Api, type KubeConfig, V1MicroTime } from "@kubernetes/client-node";

const LEASE_SECONDS = 15;
const RENEW_MS = 5_000;
/** Must be shorter than the lease duration, so that this process stops before another can become leader. */
const RENEW_DEADLINE_MS = 13_000;

/**
 * Blocks until this process acquires the Lease, then keeps renewing it in the background. Calls `onLost` if leadership
 * may have been lost, in which case the caller must stop immediately.
 */
export async function lead(
  config: KubeConfig,
  lease: { name: string; namespace: string; holder: string },
  onLost: (reason: string) => void,
  log: (message: string) => void,
): Promise<() => Promise<void>> {
  const api = config.makeApiClient(CoordinationV1Api);
  const { name, namespace, holder } = lease;
  /** Last observed resourceVersion of the Lease and when it was observed. Uses local time to tolerate clock skew. */
  let seen = { version: "", at: 0 };

  /** Acquires or renews the Lease. Returns whether this process holds it. */
  async function acquire(): Promise<boolean> {
    const spec = { holderIdentity: holder, leaseDurationSeconds: LEASE_SECONDS, renewTime: new V1MicroTime() };
    const current = await api.readNamespacedLease({ name, namespace }).catch(unlessStatus(404));
    if (current === undefined) {
      const created = await api
        .createNamespacedLease({ namespace, body: { metadata: { name }, spec } })
        .catch(unlessStatus(409));
      return created !== undefined;
    }
    const version = current.metadata!.resourceVersion!;
    if (version !== seen.version) seen = { version, at: Date.now() };
    const other = current.spec?.holderIdentity;
    const expired = Date.now() - seen.at > LEASE_SECONDS * 1000;
    if (other !== undefined && other !== "" && other !== holder && !expired) return false;
    // The update fails with a resourceVersion conflict if another process acquired the Lease first.
    const body = { metadata: current.metadata!, spec };
    return (await api.replaceNamespacedLease({ name, namespace, body }).catch(unlessStatus(409))) !== undefined;
  }

  const tryToAcquire = () =>
    acquire().catch((error: unknown) => {
      log(`failed to read the Lease, will retry: ${String(error)}`);
      return false;
    });
  while (!(await tryToAcquire())) await new Promise((resolve) => setTimeout(resolve, 1_000));

  let renewedAt = Date.now();
  const timer = setInterval(() => {
    const startedAt = Date.now();
    acquire().then(
      (held) => {
        if (held) renewedAt = startedAt;
        else onLost("another process holds the Lease");
      },
      (error: unknown) => {
        if (Date.now() - renewedAt > (LEASE_SECONDS * 1000) / 2) onLost(`failed to renew the Lease: ${String(error)}`);
      },
    );
  }, RENEW_MS);
  // Requests have no timeout and can hang, so enforce the renew deadline with a separate timer.
  const watchdog = setInterval(() => {
    if (Date.now() - renewedAt > RENEW_DEADLINE_MS) onLost("timed out renewing the Lease");
  }, 1_000);
  return async () => {
    clearInterval(timer);
    clearInterval(watchdog);
    const current = await api.readNamespacedLease({ name, namespace });
    if (current.spec?.holderIdentity !== holder) return;
    // Clear holderIdentity so that the next leader need not wait for the Lease to expire.
    await api.replaceNamespacedLease({
      name,
      namespace,
      body: { metadata: current.metadata!, spec: { holderIdentity: "" } },
    });
  };
}

/** Returns a `catch` handler that ignores API errors with the given HTTP status. */
export function unlessStatus(status: number): (error: unknown) => undefined {
  return (error) => {
    if (error instanceof ApiException && error.code === status) return undefined;
    throw error;
  };
}
