import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { type Clock, errorFrom } from "@trireme/base";
import { type NatsCredentials, publicKeyOfSeed, readClaims } from "@trireme/bus";
import { type ApiClient, type RawResponse, errorFromResponse } from "@trireme/client";
import {
  HOST_RENEW_PATH,
  type IdentityRequests,
  type LiveIdentity,
  RENEW_PATH,
  type SignedIdentities,
  type Renewal,
  type Validity,
  createHostProof,
  createRequest,
  decideRenewal,
  nodeIdentities,
  validityOf,
  writePrivateFile,
} from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";

/** Delay of the next check if a file is unreadable. */
const RETRY_MS = 30_000;

export interface CertificateRenewalOptions {
  /** Name of this node. */
  readonly name: string;
  readonly address: string;
  readonly pkiDir: string;
  /** The node's certificate. Its file may also be replaced by an administrator. */
  readonly identity: Pick<LiveIdentity, "onChange" | "reload">;
  readonly client: ApiClient;
  /** Creates a client that verifies the servers, but presents no certificate. */
  readonly anonymousClient: () => ApiClient;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Renews the agent's and the DNS server's certificates and bus credentials before they expire, reusing the private
 * keys. Consumers pick up new certificates by watching the files.
 */
export class CertificateRenewal {
  private readonly options: CertificateRenewalOptions;
  private failures = 0;
  private stopped = false;
  private cancel: (() => void) | undefined;
  private unsubscribe: (() => void) | undefined;

  constructor(options: CertificateRenewalOptions) {
    this.options = options;
  }

  start(): void {
    this.unsubscribe = this.options.identity.onChange(() => {
      // A check is already in progress and will read the new certificate when it finishes.
      if (this.cancel === undefined) return;
      this.cancel();
      void this.check();
    });
    void this.check();
  }

  stop(): void {
    this.stopped = true;
    this.unsubscribe?.();
    this.cancel?.();
  }

  private async check(): Promise<void> {
    const { clock, log } = this.options;
    this.cancel = undefined;
    try {
      await this.renewDue();
      this.failures = this.decide().certificates ? this.failures + 1 : 0;
    } catch (thrown) {
      this.failures += 1;
      log.warn("failed to renew certificates", { err: errorFrom(thrown), failures: this.failures });
    }
    if (!this.stopped) this.cancel = clock.after(this.nextCheckMs(), () => void this.check());
  }

  private nextCheckMs(): number {
    try {
      return this.decide().lookInMs;
    } catch {
      // A file is unreadable. The next check hits the same error and logs it.
      return RETRY_MS;
    }
  }

  /** The identities whose keys are on this machine, and their bus credentials. */
  private readOwn() {
    const { name, address, pkiDir } = this.options;
    const identities = nodeIdentities(name, address).filter(({ file }) => existsSync(join(pkiDir, `${file}.key`)));
    return { identities, credentials: identities.flatMap(({ file }) => readCredentials(pkiDir, file) ?? []) };
  }

  private readCertificate(file: string): Buffer {
    return readFileSync(join(this.options.pkiDir, `${file}.crt`));
  }

  private decide(): Renewal {
    const { identities, credentials } = this.readOwn();
    return decideRenewal(
      identities.map(({ file }) => validityOf(this.readCertificate(file))),
      credentials.flatMap(({ value }) => claimsValidity(value.jwt) ?? []),
      this.options.clock.now(),
      this.failures,
    );
  }

  private async renewDue(): Promise<void> {
    const due = this.decide();
    const renewsCertificates = due.certificates && !(await this.isClockBehind());
    if (!renewsCertificates && !due.bus) return;
    this.writeCertificates(await this.renew(renewsCertificates, due.bus));
    this.options.log.info("certificates renewed", { certificates: renewsCertificates, bus: due.bus });
  }

  /** Writes the renewed bus credentials, and returns the certificates. */
  private async renew(renewsCertificates: boolean, renewsBus: boolean): Promise<SignedIdentities> {
    const { credentials } = this.readOwn();
    const certificates = renewsCertificates ? await this.createRequests() : {};
    const bus = Object.fromEntries(credentials.map(({ file, value }) => [file, publicKeyOfSeed(value.seed)]));
    const signed = await this.request({ certificates, bus: renewsBus ? bus : {} });
    for (const { file, value } of credentials) {
      const jwt = signed.bus[file];
      if (jwt === undefined) continue;
      writePrivateFile(join(this.options.pkiDir, "nats-creds", `${file}.json`), JSON.stringify({ ...value, jwt }));
    }
    return signed;
  }

  /** Replaces the trusted CAs with those of the servers, and renews the certificates and bus credentials. */
  async refresh(): Promise<void> {
    const { identity, log, pkiDir } = this.options;
    const signed = await this.renew(true, true);
    // First, because processes reload the CAs when their certificate changes.
    if (signed.ca !== undefined) writePrivateFile(join(pkiDir, "ca.crt"), signed.ca);
    this.writeCertificates(signed);
    identity.reload();
    log.info("certificates and CAs refreshed");
  }

  private async createRequests(): Promise<Record<string, string>> {
    const requests: Record<string, string> = {};
    for (const { file, cn, o, sans } of this.readOwn().identities) {
      const key = readFileSync(join(this.options.pkiDir, `${file}.key`), "utf8");
      requests[file] = await createRequest({ cn, o, sans }, key);
    }
    return requests;
  }

  private writeCertificates({ certificates }: SignedIdentities): void {
    for (const { file } of this.readOwn().identities) {
      const cert = certificates[file];
      if (cert !== undefined) writePrivateFile(join(this.options.pkiDir, `${file}.crt`), cert);
    }
  }

  /** Whether the API accepts a certificate that is not valid yet by this machine's clock. A new one would not be either. */
  private async isClockBehind(): Promise<boolean> {
    const { client, clock } = this.options;
    if (clock.now() >= validityOf(this.readCertificate("node")).fromMs) return false;
    return (await client.raw("POST", RENEW_PATH, { body: { certificates: {}, bus: {} } })).status === 200;
  }

  private async requestByHostKey(requests: IdentityRequests): Promise<RawResponse> {
    const { anonymousClient, name, pkiDir } = this.options;
    const proof = createHostProof(JSON.stringify(requests), readFileSync(join(pkiDir, "host.key"), "utf8"));
    const client = anonymousClient();
    try {
      return await client.raw("POST", HOST_RENEW_PATH, { body: { name, ...proof } });
    } finally {
      client.close();
    }
  }

  /** Authenticates with the node's certificate, or with its host key if the API rejects the certificate. */
  private async request(body: IdentityRequests): Promise<SignedIdentities> {
    let response = await this.options.client.raw("POST", RENEW_PATH, { body });
    if (response.status === 401) response = await this.requestByHostKey(body);
    if (response.status !== 200) throw errorFromResponse(response.status, response.body);
    return JSON.parse(response.body.toString()) as SignedIdentities;
  }
}

function readCredentials(pkiDir: string, file: string): { file: string; value: NatsCredentials } | undefined {
  const path = join(pkiDir, "nats-creds", `${file}.json`);
  if (!existsSync(path)) return undefined;
  return { file, value: JSON.parse(readFileSync(path, "utf8")) as NatsCredentials };
}

/** Returns the JWT's validity period, or undefined if it never expires (as on servers). */
function claimsValidity(jwt: string): Validity | undefined {
  const { exp, iat } = readClaims(jwt);
  return exp === undefined || iat === undefined ? undefined : { fromMs: iat * 1000, toMs: exp * 1000 };
}
