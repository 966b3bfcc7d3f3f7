import { type Clock, TriremeError, errorFrom, hasCode } from "@trireme/base";
import type { RotationReport, SealingReport } from "@trireme/contracts";
import { type SealingKey, createSealingKey } from "@trireme/pki";
import type { KeyValue, StoreClient } from "@trireme/store-client";
import type { Logger } from "@trireme/telemetry";
import { sealingKeyOf } from "./envelope.ts";
import type { SealingPeers } from "./peers.ts";
import { decideRotation } from "./rotation.ts";
import type { SealingKeys, WriteKey } from "./sealing-keys.ts";

/** Number of concurrent re-encryptions: enough to fill the store's batches without starving other writes. */
const REWRITES_AT_ONCE = 8;

/**
 * Maximum number of re-encryption passes. The second pass normally finds nothing; the third covers values that changed
 * during re-encryption.
 */
const MAX_PASSES = 3;

export interface RotatorParts {
  readonly keys: SealingKeys;
  readonly peers: SealingPeers;
  /** The underlying store, which returns ciphertext. */
  readonly store: StoreClient;
  /** The wrapped store, which encrypts and decrypts transparently. */
  readonly sealed: StoreClient;
  readonly own: string;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Replaces the key that encrypts Secrets: distributes a new key to all servers, activates it, re-encrypts all values,
 * compacts the history, and removes the old key. Each step is idempotent, and the next rotation finishes an interrupted
 * one.
 */
export class Rotator {
  private readonly parts: RotatorParts;
  private running: Promise<RotationReport> | undefined;

  constructor(parts: RotatorParts) {
    this.parts = parts;
  }

  /** Starts a rotation, or returns the result of the one in progress. */
  rotate(): Promise<RotationReport> {
    this.running ??= this.run().finally(() => {
      this.running = undefined;
    });
    return this.running;
  }

  async report(): Promise<SealingReport> {
    const { keys, peers, own } = this.parts;
    const idsOf = (ring: { keys: readonly SealingKey[] }): string[] => ring.keys.map((key) => key.id);
    const others = (await peers.others()).map(async (address) => {
      try {
        return { address, keys: idsOf(await peers.ring(address)) };
      } catch (thrown) {
        return { address, keys: [], error: errorFrom(thrown).message };
      }
    });
    const servers = [{ address: own, keys: idsOf(keys.sealer.keys) }, ...(await Promise.all(others))];
    const { keyId } = await keys.writeKey();
    return { writer: keyId, servers, values: Object.fromEntries(await keys.usage()) };
  }

  private async run(): Promise<RotationReport> {
    const { keys, peers, clock, log } = this.parts;
    const writeKey = await this.readWriteKey();
    await keys.ensureKey(writeKey.keyId);
    const others = await peers.others();
    const rings = await Promise.all(others.map((address) => peers.ring(address).catch(nothingChanged)));
    const all = [keys.sealer.keys, ...rings];
    const plan = decideRotation({ writeKey: writeKey.keyId, rings: all.map((ring) => ring.keys) });
    const key =
      plan.type === "begin"
        ? createSealingKey(new Date(clock.now()).toISOString())
        : all.flatMap((ring) => ring.keys).find((one) => one.id === plan.key)!;
    log.info("rotating encryption key", {
      plan: plan.type,
      from: writeKey.keyId,
      to: key.id,
      servers: others.length + 1,
    });
    // Persist locally first: a key that encrypts Secrets must never exist only in memory.
    keys.add([key]);
    const add = { keys: [key] };
    await Promise.all(others.map((address) => peers.change(address, { add }).catch(nothingChanged)));
    await this.promote(writeKey, key.id);
    const rewritten = await this.rewrite(key.id);
    await this.compactHistory();
    return {
      key: key.id,
      resumed: plan.type === "finish",
      rewritten,
      dropped: plan.drop,
      stillHeldBy: await this.drop(plan.drop, others),
    };
  }

  private async readWriteKey(): Promise<WriteKey> {
    this.parts.keys.updateWriteKey(undefined);
    return this.parts.keys.writeKey();
  }

  private async promote(writeKey: WriteKey, keyId: string): Promise<void> {
    if (writeKey.keyId === keyId) return;
    if (await this.parts.keys.promote(writeKey, keyId)) return;
    const now = await this.readWriteKey();
    if (now.keyId === keyId) return;
    throw new TriremeError("Conflict", `another rotation has activated key ${now.keyId}`, {
      fix: "run tri cluster keys rotate-key again to continue with it",
    });
  }

  /** Re-encrypts all values that are not encrypted with `keyId`. Each write is conditional on the mod revision. */
  private async rewrite(keyId: string): Promise<number> {
    let rewritten = 0;
    for (let pass = 0; pass < MAX_PASSES; pass++) {
      let found = 0;
      let batch: KeyValue[] = [];
      const flush = async (): Promise<void> => {
        const done = await Promise.all(batch.map((kv) => this.rewriteOne(kv)));
        rewritten += done.filter(Boolean).length;
        batch = [];
      };
      for await (const kv of this.parts.keys.values()) {
        if (sealingKeyOf(kv.value) === keyId) continue;
        found += 1;
        if (batch.push(kv) >= REWRITES_AT_ONCE) await flush();
      }
      await flush();
      if (found === 0) return rewritten;
    }
    throw new TriremeError(
      "Conflict",
      `some Secrets still use keys other than ${keyId} after ${MAX_PASSES} passes; no key was removed. Run ` +
        "tri cluster keys rotate-key again",
    );
  }

  private async rewriteOne(kv: KeyValue): Promise<boolean> {
    const opened = await this.parts.sealed.range({ key: kv.key });
    const now = opened.kvs[0];
    // Skip values that were deleted or rewritten concurrently; a rewrite already uses the new key.
    if (now === undefined || now.modRevision !== kv.modRevision) return false;
    const { succeeded } = await this.parts.sealed.txn({
      compare: [{ key: kv.key, target: "mod", result: "=", value: kv.modRevision }],
      success: [{ put: { key: kv.key, value: now.value } }],
    });
    return succeeded;
  }

  /**
   * Compacts the store to discard revisions encrypted with old keys. This invalidates list continue tokens, which
   * expire after a few minutes anyway.
   */
  private async compactHistory(): Promise<void> {
    const { store } = this.parts;
    try {
      await store.compact(await store.readRevision());
    } catch (thrown) {
      if (!hasCode(thrown, "Expired")) throw thrown;
    }
  }

  private async drop(ids: readonly string[], others: readonly string[]): Promise<string[]> {
    if (ids.length === 0) return [];
    const { keys, peers, own, log } = this.parts;
    const failed: string[] = [];
    const attempt = async (address: string, work: () => Promise<unknown>): Promise<void> => {
      try {
        await work();
      } catch (thrown) {
        log.warn("failed to remove old encryption keys", { address, err: thrown });
        failed.push(address);
      }
    };
    await Promise.all(others.map((address) => attempt(address, () => peers.change(address, { drop: ids }))));
    await attempt(own, () => keys.drop(ids));
    return failed;
  }
}

function nothingChanged(thrown: unknown): never {
  const error = errorFrom(thrown);
  throw new TriremeError(
    error.code,
    `${error.message}. All servers must have the new key before it encrypts Secrets, so nothing was changed: ` +
      "start that server or remove it, then run tri cluster keys rotate-key again",
    { cause: thrown },
  );
}
