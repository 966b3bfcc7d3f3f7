import {
  CERTIFICATESIGNINGREQUESTS,
  type CertificateSigningRequest,
  type CertificateSigningRequestStatus,
  type Resource,
} from "@trireme/api";
import { type Clock, errorFrom, hasCode, ignoring, repeat } from "@trireme/base";
import { parseRequest, readAdmittedHosts, readCa, sharedFolderOf, sign } from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";
import { REQUEST_BACKDATE_MS } from "../../auth/client-certificate.ts";
import { cachedHosts } from "../../auth/node/host-records.ts";
import type { RequestPipeline } from "../../pipeline/pipeline.ts";
import { APISERVER } from "../../request/user.ts";
import type { WatchCache } from "../../storage/watch-cache.ts";
import { type Signing, decideSigning, isObsolete, needsSigning } from "./decide.ts";

const RESOURCE = CERTIFICATESIGNINGREQUESTS as Resource;
const CALLER = { user: APISERVER, userAgent: "trireme-signer" };
const SWEEP_EVERY_MS = 10 * 60_000;

export interface RequestSignerOptions {
  readonly pipeline: RequestPipeline;
  readonly cache: WatchCache;
  readonly pkiDir: string;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Signs approved CertificateSigningRequests and deletes old ones. Runs on every server: the first write wins, and the
 * other servers get a Conflict.
 */
export class RequestSigner {
  private readonly options: RequestSignerOptions;
  private unsubscribe: (() => void) | undefined;
  /** Set while requests are being signed. */
  private running = false;
  private isDirty = false;
  private readonly stopping = new AbortController();

  constructor(options: RequestSignerOptions) {
    this.options = options;
  }

  start(): void {
    const signAll = (): void => void this.signAll();
    this.unsubscribe = this.options.cache.subscribe(RESOURCE, {
      // Trigger only on CSRs that need signing: rescanning on every event would take quadratic time.
      onEvent: ({ current }) => {
        if (current !== undefined && needsSigning(current.object as CertificateSigningRequest)) signAll();
      },
      onReset: signAll,
    });
    const { clock, log } = this.options;
    const sweep = () =>
      this.sweep().catch((err: unknown) => log.warn("failed to delete certificate requests", { err }));
    repeat(clock, this.stopping.signal, () => SWEEP_EVERY_MS, sweep);
    signAll();
  }

  stop(): void {
    this.stopping.abort();
    this.unsubscribe?.();
  }

  private requests(): CertificateSigningRequest[] {
    return [...this.options.cache.of(RESOURCE).range("")].map(({ object }) => object as CertificateSigningRequest);
  }

  private async signAll(): Promise<void> {
    this.isDirty = true;
    if (this.running) return;
    this.running = true;
    while (this.isDirty && !this.stopping.signal.aborted) {
      this.isDirty = false;
      for (const request of this.requests().filter(needsSigning)) {
        try {
          await this.process(request);
        } catch (thrown) {
          // Another server won the race, or the request was deleted.
          if (hasCode(thrown, "Conflict") || hasCode(thrown, "NotFound")) continue;
          const { name } = request.metadata;
          this.options.log.warn("failed to sign certificate request", { name, err: errorFrom(thrown) });
        }
      }
    }
    this.running = false;
  }

  private async process(request: CertificateSigningRequest): Promise<void> {
    const { pipeline, log } = this.options;
    const { name } = request.metadata;
    const parsed = await parseRequest(Buffer.from(request.spec.request, "base64").toString("latin1"), "any");
    const signing: Signing =
      readAdmittedHosts(this.options.pkiDir) === undefined
        ? decideSigning(request, parsed, cachedHosts(this.options.cache))
        : { refusal: "no certificate is signed during a rotation of all keys; request it again afterwards" };
    const result = "refusal" in signing ? failure(signing.refusal) : await this.issue(signing, parsed.publicKey);
    const { conditions = [] } = request.status ?? {};
    const status = { ...result, conditions: [...conditions, ...(result.conditions ?? [])] };
    const target = { resource: RESOURCE, name, subresource: "status" };
    await pipeline.update(CALLER, target, { ...request, status }, {});
    if ("refusal" in signing) log.info("rejected certificate request", { name, reason: signing.refusal });
    else log.info("signed certificate request", { name, subject: signing.subject.cn });
  }

  private async issue(
    { authority, subject }: Exclude<Signing, { refusal: string }>,
    publicKey: Uint8Array,
  ): Promise<CertificateSigningRequestStatus> {
    const ca = readCa(sharedFolderOf(this.options.pkiDir), authority);
    const certificate = await sign({ ...subject, ca, backdateMs: REQUEST_BACKDATE_MS }, publicKey);
    return { certificate: Buffer.from(certificate).toString("base64") };
  }

  private async sweep(): Promise<void> {
    const { clock, pipeline } = this.options;
    for (const request of this.requests().filter((one) => isObsolete(one, clock.now()))) {
      const { name, uid } = request.metadata;
      await ignoring(["NotFound", "Conflict"], pipeline.delete(CALLER, { resource: RESOURCE, name }, { uid }));
    }
  }
}

function failure(message: string): CertificateSigningRequestStatus {
  return { conditions: [{ type: "Failed", status: "True", reason: "SignerValidationFailure", message }] };
}
