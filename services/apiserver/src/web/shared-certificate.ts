import { X509Certificate } from "node:crypto";
import { type KubeObject, type Resource, SECRETS, type Secret } from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { LoginCode } from "@trireme/contracts";
import { createCa, issue } from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { APISERVER } from "../request/user.ts";
import type { WatchCache } from "../storage/watch-cache.ts";

/** Browsers resolve names below `localhost` to loopback (RFC 6761), where the balancer of a local cluster listens. */
const HOST = "trireme.localhost";

const SECRET = { resource: SECRETS as Resource, namespace: "kube-system", name: "trireme-web-certificate" };
const PATH = `${SECRET.namespace}/${SECRET.name}`;

/** The certificate is not renewed: browsers accept it by its fingerprint. */
const DAYS = 3650;

/**
 * A certificate that all servers present for {@link HOST}. A browser's exception applies to one certificate, so behind a
 * balancer it would reject the connections that reach another server. The authority's key is discarded, so the
 * certificate is worth nothing in the cluster.
 */
export class SharedCertificate {
  private readonly pipeline: RequestPipeline;
  private readonly cache: WatchCache;

  constructor(pipeline: RequestPipeline, cache: WatchCache) {
    this.pipeline = pipeline;
    this.cache = cache;
  }

  /** Calls `present` whenever the certificate is created or replaced. */
  follow(present: (host: string, pair: { cert: Buffer; key: Buffer }) => void, log: Logger): void {
    const load = (): void => {
      const secret = this.cached();
      try {
        if (secret !== undefined) present(HOST, pairIn(secret));
      } catch (err) {
        log.error("failed to load certificate of web interface", { secret: PATH, err });
      }
    };
    this.cache.subscribe(SECRET.resource, { onEvent: ({ path }) => path === PATH && load(), onReset: load });
  }

  /** Returns the certificate's name and fingerprint. Creates it if it does not exist. */
  async ensure(): Promise<NonNullable<LoginCode["loopback"]>> {
    const { cert } = pairIn(this.cached() ?? (await this.create()));
    return { host: HOST, sha256: new X509Certificate(cert).fingerprint256 };
  }

  private cached(): KubeObject | undefined {
    return this.cache.of(SECRET.resource).get(PATH)?.object;
  }

  private async create(): Promise<KubeObject> {
    const ca = await createCa("Trireme web interface");
    const { cert, key } = await issue({ ca, cn: HOST, sans: [HOST], server: true, days: DAYS });
    const { name, ...collection } = SECRET;
    const body = { metadata: { name }, type: "kubernetes.io/tls", stringData: { "tls.crt": cert, "tls.key": key } };
    const created = await ignoring("AlreadyExists", this.pipeline.create({ user: APISERVER }, collection, body, {}));
    return (created ?? (await this.pipeline.get({ user: APISERVER }, SECRET))).object;
  }
}

function pairIn(secret: KubeObject): { cert: Buffer; key: Buffer } {
  const read = (key: string): Buffer => Buffer.from((secret as Secret).data?.[key] ?? "", "base64");
  return { cert: read("tls.crt"), key: read("tls.key") };
}
