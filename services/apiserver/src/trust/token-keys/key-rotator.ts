import { TriremeError, errorFrom } from "@trireme/base";
import type { TokenKeyRotation } from "@trireme/contracts";
import { createSigningKey } from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";
import { tokenKeyFromPem } from "../../auth/tokens/jwt.ts";
import type { SigningKeyFiles, TokenKeyRing } from "../../auth/tokens/signing-keys.ts";

/** An update to a peer's token signing keys. */
export type TokenKeyChange = { readonly add: string } | { readonly promote: string };

/** Reads and updates other servers' token keys. */
export interface TokenKeyPeers {
  others(): Promise<readonly string[]>;
  ring(address: string): Promise<TokenKeyRing>;
  /** Updates a peer's keys. Resolves once the change is persisted. */
  change(address: string, change: TokenKeyChange): Promise<TokenKeyRing>;
}

/**
 * Replaces the key that signs ServiceAccount tokens. All servers first add the new key for verification, and then sign
 * with it one after the other, so no server receives a token that it cannot verify. The old key still verifies tokens.
 * Each step is idempotent, and the next rotation finishes an interrupted one.
 */
export class TokenKeyRotator {
  private readonly keys: SigningKeyFiles;
  private readonly peers: TokenKeyPeers;
  private readonly log: Logger;
  private running: Promise<TokenKeyRotation> | undefined;

  constructor(keys: SigningKeyFiles, peers: TokenKeyPeers, log: Logger) {
    this.keys = keys;
    this.peers = peers;
    this.log = log;
  }

  /** Starts a rotation, or returns the result of the one in progress. */
  rotate(): Promise<TokenKeyRotation> {
    this.running ??= this.run().finally(() => {
      this.running = undefined;
    });
    return this.running;
  }

  private async run(): Promise<TokenKeyRotation> {
    const { keys, peers, log } = this;
    const others = await peers.others();
    const rings = await Promise.all(others.map((address) => peers.ring(address).catch(nothingChanged)));
    const begun = [keys.ring(), ...rings].flatMap(({ pending }) => pending).at(-1);
    const pem = begun ?? (await createSigningKey());
    const { id } = tokenKeyFromPem(pem, "the new key");
    log.info("rotating token key", {
      from: keys.signing.id,
      to: id,
      resumed: begun !== undefined,
      servers: others.length + 1,
    });
    keys.add(pem);
    await Promise.all(others.map((address) => peers.change(address, { add: pem }).catch(nothingChanged)));
    keys.promote(id);
    const behind: string[] = [];
    for (const address of others) {
      await peers.change(address, { promote: id }).catch((thrown: unknown) => {
        behind.push(address);
        log.warn("server still signs with old token key", { address, err: errorFrom(thrown) });
      });
    }
    return {
      key: id,
      resumed: begun !== undefined,
      counting: [...keys.verifying.keys()].filter((one) => one !== id),
      behind,
    };
  }
}

function nothingChanged(thrown: unknown): never {
  const error = errorFrom(thrown);
  throw new TriremeError(
    "ServiceUnavailable",
    `the token key was not changed: all servers must have the new key first, but ${error.message}`,
    { fix: "try again", cause: thrown },
  );
}
