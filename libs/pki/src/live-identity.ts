import { X509Certificate, createPrivateKey } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { TriremeError, errorFrom, systemClock, untilNextPeriod } from "@trireme/base";
import type { ServingTls } from "./tls-server.ts";

/** How often the certificate file is polled for changes. */
const CHECK_EVERY_MS = 1_000;

/** PEM-encoded certificate, private key, and CA for verifying peers. */
export interface TlsFiles extends ServingTls {
  readonly ca: Buffer;
  readonly cert: Buffer;
  readonly key: Buffer;
}

/** Location of an identity: `<dir>/<name>.crt`, `<dir>/<name>.key`, and the CA `<dir>/<ca>.crt`. */
export interface IdentityFiles {
  readonly dir: string;
  readonly name: string;
  /** Base name of the CA file. Default: `ca`. */
  readonly ca?: string;
}

interface CaUpdate {
  readonly caCertificate: Buffer;
}
interface IdentityUpdate {
  readonly certificate: Buffer;
  readonly privateKey: Buffer;
}

/**
 * An identity on disk that is reloaded when its files change. Clients read the fields for each connection; servers
 * register with {@link onChange}. If the new files are invalid, the error is reported and the last valid identity is
 * kept. Also implements the grpc-js `CertificateProvider` interface. Does not keep the process alive.
 */
export class LiveIdentity implements TlsFiles {
  private readonly files: Required<IdentityFiles>;
  private readonly onError: (error: TriremeError) => void;
  private readonly listeners = new Set<() => void>();
  private readonly caListeners = new Set<(update: CaUpdate) => void>();
  private readonly identityListeners = new Set<(update: IdentityUpdate) => void>();
  private cancelCheck: () => void;
  private now: TlsFiles;
  /** Why the last reload has failed, if it has. Each check then retries it, and reports only a different error. */
  private failure: string | undefined;

  /** Throws if the files are missing or do not match. Later errors are passed to `onError`. */
  constructor(files: IdentityFiles, onError: (error: TriremeError) => void) {
    this.files = { ca: "ca", ...files };
    this.onError = onError;
    const version = this.version();
    this.now = readIdentity(this.files);
    this.cancelCheck = this.checkLater(version);
  }

  get ca(): Buffer {
    return this.now.ca;
  }

  get cert(): Buffer {
    return this.now.cert;
  }

  get key(): Buffer {
    return this.now.key;
  }

  /** Registers a listener for changes. Returns a function that removes it. */
  onChange(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }

  /** Reloads the files now. */
  reload(): void {
    let found: TlsFiles;
    try {
      found = readIdentity(this.files);
    } catch (thrown) {
      const error = errorFrom(thrown);
      if (error.message !== this.failure) this.onError(error);
      this.failure = error.message;
      return;
    }
    this.failure = undefined;
    const { ca, cert, key } = this.now;
    if (found.ca.equals(ca) && found.cert.equals(cert) && found.key.equals(key)) return;
    this.now = found;
    for (const listener of this.listeners) listener();
    for (const listener of this.caListeners) listener(this.caUpdate);
    for (const listener of this.identityListeners) listener(this.identityUpdate);
  }

  close(): void {
    this.cancelCheck();
    this.listeners.clear();
  }

  /** grpc-js expects the listener to be called asynchronously with the initial value. */
  addCaCertificateListener(listener: (update: CaUpdate) => void): void {
    this.caListeners.add(listener);
    process.nextTick(() => listener(this.caUpdate));
  }

  removeCaCertificateListener(listener: (update: CaUpdate) => void): void {
    this.caListeners.delete(listener);
  }

  addIdentityCertificateListener(listener: (update: IdentityUpdate) => void): void {
    this.identityListeners.add(listener);
    process.nextTick(() => listener(this.identityUpdate));
  }

  removeIdentityCertificateListener(listener: (update: IdentityUpdate) => void): void {
    this.identityListeners.delete(listener);
  }

  /** Unlike `watchFile`, this shares its wake-up with other timers and does not use the thread pool. */
  private checkLater(known: string): () => void {
    return systemClock.after(untilNextPeriod(systemClock, CHECK_EVERY_MS), () => {
      const version = this.version();
      this.cancelCheck = this.checkLater(version);
      if (version !== known || this.failure !== undefined) this.reload();
    });
  }

  /** Returns a text that changes whenever the certificate file changes, or becomes unreadable. */
  private version(): string {
    try {
      const { ino, ctimeMs } = statSync(join(this.files.dir, `${this.files.name}.crt`));
      return `${ino} ${ctimeMs}`;
    } catch (thrown) {
      return errorFrom(thrown).message;
    }
  }

  private get caUpdate(): CaUpdate {
    return { caCertificate: this.now.ca };
  }

  private get identityUpdate(): IdentityUpdate {
    return { certificate: this.now.cert, privateKey: this.now.key };
  }
}

function readIdentity({ dir, name, ca }: Required<IdentityFiles>): TlsFiles {
  const read = (file: string): Buffer => readFileSync(join(dir, file));
  const found = { ca: read(`${ca}.crt`), cert: read(`${name}.crt`), key: read(`${name}.key`) };
  let isPair: boolean;
  try {
    isPair = new X509Certificate(found.cert).checkPrivateKey(createPrivateKey(found.key));
  } catch (cause) {
    throw new TriremeError("Invalid", `${join(dir, name)}: failed to parse .crt or .key: ${errorFrom(cause).message}`, {
      cause,
    });
  }
  if (!isPair) throw new TriremeError("Invalid", `${join(dir, name)}.key does not match ${name}.crt`);
  return found;
}
