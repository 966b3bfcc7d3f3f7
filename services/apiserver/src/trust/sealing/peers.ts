import { TriremeError, errorFrom } from "@trireme/base";
import { SEALING_FILE, type SealingKey, type SealingRing, parseSealingRing, renderSealingRing } from "@trireme/pki";
import type { ServerPeers } from "../server-peers.ts";
import { RING_PATH } from "./paths.ts";

/** An update to a peer's key ring. */
export interface RingChange {
  readonly add?: SealingRing;
  readonly drop?: readonly string[];
}

export function renderChange(change: RingChange): string {
  return JSON.stringify({
    ...(change.add === undefined ? {} : { add: renderSealingRing(change.add) }),
    ...(change.drop === undefined ? {} : { drop: change.drop }),
  });
}

/** Parses the output of {@link renderChange}. Throws BadRequest or Invalid. */
export function parseChange(body: unknown): RingChange {
  const { add, drop } = (body ?? {}) as { add?: unknown; drop?: unknown };
  const isList = drop === undefined || (Array.isArray(drop) && drop.every((id) => typeof id === "string"));
  if ((add !== undefined && typeof add !== "string") || !isList) {
    throw new TriremeError("BadRequest", "the body must have the form {add: ring, drop: [id]}");
  }
  return {
    ...(add === undefined ? {} : { add: parseSealingRing(add, "the keyring in the request") }),
    ...(drop === undefined ? {} : { drop: drop as string[] }),
  };
}

/**
 * Reads and updates other servers' encryption keys over mutual TLS. Keys are never written to the store, published on
 * the bus or returned to other clients.
 */
export class SealingPeers {
  private readonly servers: ServerPeers;

  constructor(servers: ServerPeers) {
    this.servers = servers;
  }

  others(): Promise<string[]> {
    return this.servers.others();
  }

  async ring(address: string): Promise<SealingRing> {
    return this.call(address, "GET");
  }

  /** Updates a peer's key ring. Resolves once the change is persisted. */
  async change(address: string, change: RingChange): Promise<SealingRing> {
    return this.call(address, "POST", renderChange(change));
  }

  /** Returns the keys of all reachable servers. */
  async keys(): Promise<SealingKey[]> {
    const rings = await Promise.all(
      (await this.others()).map((address) => this.ring(address).catch((thrown: unknown) => void errorFrom(thrown))),
    );
    return rings.flatMap((ring) => ring?.keys ?? []);
  }

  private async call(address: string, method: "GET" | "POST", body?: string): Promise<SealingRing> {
    const text = await this.servers.call(address, method, RING_PATH, body);
    return parseSealingRing(text, `${SEALING_FILE} of the server at ${address}`);
  }
}
