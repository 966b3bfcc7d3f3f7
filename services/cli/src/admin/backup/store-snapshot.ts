import type { ServiceError } from "@grpc/grpc-js";
import { TriremeError } from "@trireme/base";
import { storeChannel } from "@trireme/machine";
import { KVClient, MaintenanceClient, RangeRequest, type SnapshotResponse } from "@trireme/proto/etcdserverpb/rpc";

/** The store's own timeout of 7 s, plus 1 s for the network. */
const CONNECT_TIMEOUT_MS = 8_000;

/** A snapshot that is being received from a store member. */
export interface SnapshotStream {
  readonly revision: number;
  readonly pieces: AsyncIterable<Uint8Array>;
}

/**
 * Streams a member's snapshot, which includes every write acknowledged before the call. `pkiDir` is a server's
 * certificate directory. Throws ServiceUnavailable if the member does not respond or has no quorum.
 */
export async function withSnapshot<T>(
  endpoint: string,
  pkiDir: string,
  use: (snapshot: SnapshotStream) => Promise<T>,
): Promise<T> {
  const [tls, options] = storeChannel(pkiDir);
  const kv = new KVClient(endpoint, tls, options);
  const maintenance = new MaintenanceClient(endpoint, tls, { ...options, "grpc.max_receive_message_length": -1 });
  try {
    await linearizableRead(kv);
    const pieces = (maintenance.snapshot({}) as AsyncIterable<SnapshotResponse>)[Symbol.asyncIterator]();
    const first = await pieces.next();
    if (first.done === true) throw new TriremeError("ServiceUnavailable", `${endpoint} returned no snapshot`);
    // The member takes the snapshot when it sends the first response, so the header's revision is that of the snapshot.
    const revision = Number(first.value.header?.revision ?? 0n);
    async function* all(): AsyncGenerator<Uint8Array> {
      for (let piece = first; piece.done !== true; piece = await pieces.next()) yield piece.value.blob;
    }
    return await use({ revision, pieces: all() });
  } catch (thrown) {
    if (!isServiceError(thrown)) throw thrown;
    const why = `the store at ${endpoint} returned no snapshot: ${thrown.details}`;
    throw new TriremeError("ServiceUnavailable", why, { cause: thrown });
  } finally {
    kv.close();
    maintenance.close();
  }
}

/** Performs a linearizable read, which ensures that the member has applied every acknowledged write. */
function linearizableRead(kv: KVClient): Promise<void> {
  const request = RangeRequest.fromPartial({ key: Buffer.from("/"), countOnly: true });
  return new Promise((resolve, reject) => {
    kv.waitForReady(Date.now() + CONNECT_TIMEOUT_MS, (late) => {
      if (late !== undefined && late !== null) {
        reject(new TriremeError("ServiceUnavailable", `the store at ${kv.getChannel().getTarget()} is not responding`));
        return;
      }
      kv.range(request, (error: ServiceError | null) => (error === null ? resolve() : reject(error)));
    });
  });
}

function isServiceError(thrown: unknown): thrown is ServiceError {
  return thrown instanceof Error && "details" in thrown && typeof thrown.details === "string";
}
