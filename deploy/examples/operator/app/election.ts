import { ApiException, CoordinationV1Api, type KubeConfig, V1MicroTime } from "@kubernetes/client-node";

const LEASE_SECONDS = 15;
const RENEW_MS = 5_000;
/** Shorter than the Lease, so that this process stops before another one can lead. */
const RENEW_DEADLINE_MS = 13_000;

/**
 * Waits until this process holds the Lease, then renews it. Calls `onLost` if another process could have taken it: the caller must
 * stop working at once.
 */
export async function lead(
  config: KubeConfig,
  lease: { name: string; namespace: string; holder: string },
  onLost: (reason: string) => void,
  log: (message: string) => void,
): Promise<() => Promise<void>> {
  const api = config.makeApiClient(CoordinationV1Api);
  const { name, namespace, holder } = lease;
  /** The last change of the Lease that this process saw, and when: clocks of machines may differ. */
  let seen = { version: "", at: 0 };

  /** Takes or renews the Lease. Returns whether this process holds it. */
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
    // The resourceVersion of the body rejects the write if another process took the Lease.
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
  // Requests have no timeout, so a renewal may neither succeed nor fail.
  const watchdog = setInterval(() => {
    if (Date.now() - renewedAt > RENEW_DEADLINE_MS) onLost("timed out renewing the Lease");
  }, 1_000);
  return async () => {
    clearInterval(timer);
    clearInterval(watchdog);
    const current = await api.readNamespacedLease({ name, namespace });
    if (current.spec?.holderIdentity !== holder) return;
    // An empty holder lets the next process start without waiting.
    await api.replaceNamespacedLease({
      name,
      namespace,
      body: { metadata: current.metadata!, spec: { holderIdentity: "" } },
    });
  };
}

/** Turns an error of the API with this status into undefined. */
export function unlessStatus(status: number): (error: unknown) => undefined {
  return (error) => {
    if (error instanceof ApiException && error.code === status) return undefined;
    throw error;
  };
}
