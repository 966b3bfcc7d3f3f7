import { execFile } from "node:child_process";
import { promisify } from "node:util";
import type { KeyPair } from "@trireme/pki";

const TIMEOUT_MS = 30_000;

interface Renegotiation {
  /** On 127.0.0.1. */
  readonly port: number;
  readonly path: string;
  readonly first: KeyPair;
  readonly second: KeyPair;
}

/**
 * Connects with TLS 1.2 and one client certificate, renegotiates with another, and sends a GET. Returns the status line
 * of the response, or OpenSSL's error. Needs Debian's python3-openssl.
 */
export async function getAfterRenegotiation(attack: Renegotiation): Promise<string> {
  const args = [`${import.meta.dirname}/renegotiate.py`, JSON.stringify(attack)];
  const { stdout } = await promisify(execFile)("/usr/bin/python3", args, { timeout: TIMEOUT_MS });
  return stdout.trim();
}
