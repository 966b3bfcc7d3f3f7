import {
  CONFIGMAPS,
  type ConfigMap,
  type KubeObject,
  type Resource,
  SECRETS,
  type Secret,
  apiVersionOf,
} from "@trireme/api";
import { type Clock, TriremeError, hasCode } from "@trireme/base";
import {
  type SignedIdentities,
  TOKEN_SECRET_TYPE,
  type TokenData,
  hostRecordName,
  tokenSecretName,
} from "@trireme/pki";
import type { Compare, StoreClient, TxnOp } from "@trireme/store-client";
import { stampNew } from "../../registry/metadata.ts";
import type { Location, ObjectStore, WriteGuard } from "../../registry/object-store.ts";
import { encodeObject } from "../../storage/codec.ts";
import type { ConsistentReads } from "../../storage/consistent-reads.ts";
import { JOINS_KEY, keyOfObject } from "../../storage/keys.ts";
import type { StoredObject } from "../../request/stored-object.ts";
import { APISERVER } from "../../request/user.ts";
import type { WatchCache } from "../../storage/watch-cache.ts";
import { type Grants, type Joiner, checkHost, checkMove, checkToken } from "./decide.ts";
import { type HostRecord, JOIN_NAMESPACE, freshHosts, hostObject } from "../../auth/node/host-records.ts";
import type { Reserved } from "./reserved.ts";

/** How long a join repeats races that it loses to the joins at other servers. Equal to the request timeout. */
const MAX_RACE_MS = 60_000;

export interface JoinAdmissionParts {
  readonly store: Pick<StoreClient, "range">;
  readonly objects: ObjectStore;
  readonly cache: WatchCache;
  readonly reads: ConsistentReads;
  readonly clock: Clock;
  readonly reserved: Reserved;
}

/** Signs the certificates of a joining machine. */
export type Sign = () => Promise<SignedIdentities>;

export interface Admitted {
  readonly grants: Grants;
  readonly signed: SignedIdentities;
}

interface Token {
  readonly id: string;
  readonly secret: string;
  readonly stored: StoredObject | undefined;
}

/**
 * Admits machines to the cluster. One transaction writes the host record and marks the token as used. It conflicts with
 * any concurrent join, so no two machines can join with the same name, address or token.
 */
export class JoinAdmission {
  private readonly parts: JoinAdmissionParts;
  private turn: Promise<unknown> = Promise.resolve();
  /** IDs of tokens with a join in progress. Allowing only one join per token bounds the queue. */
  private readonly joining = new Set<string>();

  constructor(parts: JoinAdmissionParts) {
    this.parts = parts;
  }

  /**
   * Admits a machine. `token` has the form `<id>.<secret>`. `sign` runs before the record is written, so a rejected
   * request leaves no host record behind. `signal` cancels a waiting request.
   */
  async admit(token: string, joiner: Joiner, sign: Sign, signal?: AbortSignal): Promise<Admitted> {
    // Only valid tokens enter the queue.
    const read = await this.read(token);
    this.check(read, joiner);
    if (this.joining.has(read.id)) {
      throw new TriremeError(
        "TooManyRequests",
        `another join with token "${read.id}" is in progress; please try again`,
        {
          details: { retryAfterSeconds: 1 },
        },
      );
    }
    this.joining.add(read.id);
    const admitted = this.turn.then(() => {
      if (signal?.aborted === true) throw new TriremeError("Cancelled", "the joining machine closed the connection");
      return this.admitInTurn(token, joiner, sign);
    });
    this.turn = admitted.catch(() => undefined).finally(() => this.joining.delete(read.id));
    return admitted;
  }

  /**
   * Records the new address of a node, which has authenticated with its host key. Conflicts with concurrent joins and
   * moves, so no two machines get the same address.
   */
  async move(mover: Joiner, sign: Sign): Promise<SignedIdentities> {
    const { cache, objects, reads, reserved, store } = this.parts;
    const joins = (await store.range({ key: JOINS_KEY })).kvs[0]?.modRevision ?? 0;
    const hosts = await freshHosts(cache, reads);
    checkMove(mover, hosts, reserved);
    const signed = await sign();
    await objects.write(recordAt(mover.name), this.guard(), (current, observed) => {
      if (observed.size > 0 || current === undefined) {
        throw new TriremeError("Conflict", "other machines are joining or being removed; please try again");
      }
      const record = current.object as ConfigMap;
      const next: ConfigMap = { ...record, data: { ...record.data, address: mover.address } };
      const also = [{ put: { key: JOINS_KEY, value: Buffer.from(mover.name) } }];
      return { next, preconditions: [unchanged(JOINS_KEY, joins)], also };
    });
    return signed;
  }

  private async admitInTurn(token: string, joiner: Joiner, sign: Sign): Promise<Admitted> {
    const { cache, clock, reads, reserved, store } = this.parts;
    const deadline = clock.monotonic() + MAX_RACE_MS;
    while (clock.monotonic() < deadline) {
      // Read this revision first, so that any join that commits afterwards fails the transaction.
      const joins = (await store.range({ key: JOINS_KEY })).kvs[0]?.modRevision ?? 0;
      const read = await this.read(token);
      const hosts = await freshHosts(cache, reads);
      const grants = this.check(read, joiner);
      checkHost(joiner, grants, hosts, reserved);
      const signed = await sign();
      const { name, role, address, hostId } = joiner;
      const record: HostRecord = { name, role, address, hostId };
      const written = await this.write(hostObject(record, clock.now()), joiner, read.stored!, joins);
      if (written) return { grants, signed };
    }
    throw new TriremeError("ServiceUnavailable", "other machines are joining; please try again", {
      details: { retryAfterSeconds: 1 },
    });
  }

  private async read(token: string): Promise<Token> {
    const [id = "", secret = ""] = token.split(".");
    const stored = await this.parts.objects.fresh(secretAt(id));
    return {
      id,
      secret,
      stored: (stored?.object as Secret | undefined)?.type === TOKEN_SECRET_TYPE ? stored : undefined,
    };
  }

  private check({ id, secret, stored }: Token, joiner: Joiner): Grants {
    const entries = Object.entries((stored?.object as Secret | undefined)?.data ?? {});
    const data = entries.map(([key, value]) => [key, Buffer.from(value, "base64").toString()]);
    const read = stored === undefined ? undefined : (Object.fromEntries(data) as Partial<TokenData>);
    return checkToken(id, secret, read, joiner, this.parts.clock.now());
  }

  private guard(): WriteGuard {
    return { bySystem: true, author: { user: APISERVER.name, bySystem: true, time: this.parts.clock.now() } };
  }

  /** Atomically writes the host record, marks the token as used and bumps {@link JOINS_KEY}. False on conflict. */
  private async write(record: ConfigMap, joiner: Joiner, token: StoredObject, joins: number): Promise<boolean> {
    const at = recordAt(joiner.name);
    const { clock, objects } = this.parts;
    const tokenKey = keyOfObject(SECRETS, JOIN_NAMESPACE, token.object.metadata.name!);
    const preconditions = [unchanged(JOINS_KEY, joins), unchanged(tokenKey, token.revision)];
    const also: TxnOp[] = [
      { put: { key: JOINS_KEY, value: Buffer.from(joiner.name) } },
      { put: { key: tokenKey, value: encodeObject(markUsed(token.object as Secret, joiner)) } },
    ];
    const { data = {}, metadata } = record;
    const typed: ConfigMap = { ...record, apiVersion: apiVersionOf(at.resource), kind: at.resource.kind };
    try {
      await objects.write(at, this.guard(), (current, observed) => {
        if (observed.size > 0) throw new TriremeError("Conflict", "another machine joined concurrently");
        if (current === undefined) return { next: stampNew(typed, clock.now()), preconditions, also };
        const next: ConfigMap = { ...current.object, metadata: { ...current.object.metadata, ...metadata }, data };
        return { next, preconditions, also };
      });
      return true;
    } catch (thrown) {
      if (hasCode(thrown, "Conflict")) return false;
      throw thrown;
    }
  }
}

const unchanged = (key: string, value: number): Compare => ({ key, target: "mod", result: "=", value });

function recordAt(host: string): Location {
  return { resource: CONFIGMAPS as Resource, namespace: JOIN_NAMESPACE, name: hostRecordName(host) };
}

function secretAt(id: string): Location {
  return { resource: SECRETS as Resource, namespace: JOIN_NAMESPACE, name: tokenSecretName(id) };
}

function markUsed(secret: Secret, { hostId, name }: Joiner): KubeObject {
  const text = (value: string): string => Buffer.from(value).toString("base64");
  const used: Secret = {
    ...secret,
    data: { ...secret.data, "used-by-host": text(hostId), "used-by-name": text(name) },
  };
  return used;
}
