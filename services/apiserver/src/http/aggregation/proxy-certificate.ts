import { type KeyPair, issue, readCa, sharedFolderOf } from "@trireme/pki";
import type { Clock } from "@trireme/base";
import { PROXY_USER } from "../../request/user.ts";

const VALID_DAYS = 2;
const RENEW_AFTER_MS = 24 * 60 * 60_000;

/** The front-proxy client certificate for extension API servers. Created on first use and kept only in memory. */
export class ProxyCertificate {
  private readonly pkiDir: string;
  private readonly clock: Clock;
  private current: { readonly pair: Promise<KeyPair>; readonly createdMs: number } | undefined;

  constructor(pkiDir: string, clock: Clock) {
    this.pkiDir = pkiDir;
    this.clock = clock;
  }

  get(): Promise<KeyPair> {
    const now = this.clock.now();
    if (this.current === undefined || now < this.current.createdMs || now - this.current.createdMs > RENEW_AFTER_MS) {
      const pair = this.create();
      this.current = { pair, createdMs: now };
      pair.catch(() => (this.current = undefined));
    }
    return this.current.pair;
  }

  /** Discards the certificate, after the CA was replaced. */
  reset(): void {
    this.current = undefined;
  }

  private async create(): Promise<KeyPair> {
    const ca = readCa(sharedFolderOf(this.pkiDir), "ca");
    return issue({ ca, cn: PROXY_USER, client: true, days: VALID_DAYS });
  }
}
