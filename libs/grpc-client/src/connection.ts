import { isIP } from "node:net";
import type { PeerCertificate } from "node:tls";
import { type ChannelOptions, Metadata, connectivityState, credentials, status } from "@grpc/grpc-js";
import { type ClientTls, checkServer } from "@trireme/client";
import { HealthCheckResponse_ServingStatus, HealthClient } from "@trireme/proto/grpc/health/v1/health";
import { DeployServiceClient } from "@trireme/proto/trireme/api/v1/deploy";
import { ManifestServiceClient } from "@trireme/proto/trireme/api/v1/manifest";

/** A `read` may be repeated on another server, and a `write` may not. */
export type CallKind = "read" | "write";

/** Maximum response size, the same as the server's. */
const MAX_RESPONSE_BYTES = 64 * 1024 * 1024;

/** Reconnect backoff is capped at one second instead of gRPC's default of two minutes. */
const CHANNEL: ChannelOptions = {
  "grpc.max_receive_message_length": MAX_RESPONSE_BYTES,
  "grpc.initial_reconnect_backoff_ms": 100,
  "grpc.max_reconnect_backoff_ms": 1000,
  // Transport decides which calls are safe to retry.
  "grpc.enable_retries": 0,
  // A new channel must not reuse the socket of the channel that it replaces.
  "grpc.use_local_subchannel_pool": 1,
};

/**
 * Reads detect a silently failed server within three seconds. Closing the connection of a write makes its outcome
 * unknown, so it must outlast the stalls of a busy client or server.
 */
const KEEPALIVE: Readonly<Record<CallKind, ChannelOptions>> = {
  read: { "grpc.keepalive_time_ms": 2000, "grpc.keepalive_timeout_ms": 1000 },
  write: { "grpc.keepalive_time_ms": 10_000, "grpc.keepalive_timeout_ms": 20_000 },
};

/** Placeholder TLS server name for IP addresses, which gRPC cannot verify. */
const SERVER_NAME = "kubernetes";

/** A channel to one address (`host:port`), with the clients of its services. */
export class Connection {
  readonly server: string;
  readonly manifests: ManifestServiceClient;
  readonly deploys: DeployServiceClient;
  private readonly health: HealthClient;
  /** The number of calls, plus one until the Transport drops the connection. */
  private users = 1;

  constructor(server: string, kind: CallKind, tls: ClientTls) {
    const name = tls.serverName ?? server.replace(/:\d+$/, "").replace(/^\[(.*)\]$/, "$1");
    const [ca, key, cert] = [tls.ca, tls.key, tls.cert].map((pem) => (pem === undefined ? null : Buffer.from(pem)));
    const secure = credentials.createSsl(ca, key, cert, {
      checkServerIdentity: (_: string, certificate: PeerCertificate) => checkServer(name, certificate),
      rejectUnauthorized: tls.insecureSkipVerify !== true,
    });
    const override = { "grpc.ssl_target_name_override": isIP(name) === 0 ? name : SERVER_NAME };
    this.server = server;
    this.manifests = new ManifestServiceClient(server, secure, { ...CHANNEL, ...KEEPALIVE[kind], ...override });
    const shared = { channelOverride: this.manifests.getChannel() };
    this.deploys = new DeployServiceClient(server, secure, shared);
    this.health = new HealthClient(server, secure, shared);
  }

  retain(): this {
    this.users += 1;
    return this;
  }

  /** Closes the channel after its last user. A closed channel would fail its calls at the next keepalive. */
  release(): void {
    this.users -= 1;
    if (this.users === 0) this.manifests.close();
  }

  /** Waits for the channel to connect. Returns false when it fails or times out. */
  async isReady(deadline: number): Promise<boolean> {
    const channel = this.manifests.getChannel();
    for (;;) {
      const state = channel.getConnectivityState(true);
      if (state === connectivityState.READY) return true;
      if (state === connectivityState.TRANSIENT_FAILURE) return false;
      const changed = await new Promise<boolean>((resolve) => {
        channel.watchConnectivityState(state, deadline, (error) => resolve(error === undefined || error === null));
      });
      if (!changed) return false;
    }
  }

  /** Whether the server sends any response. A connection to a frozen or cut-off server stays ready for a while. */
  responds(deadline: number): Promise<boolean> {
    return new Promise((resolve) => {
      this.health.check({ service: "" }, new Metadata(), { deadline }, (error) =>
        resolve(error?.code !== status.DEADLINE_EXCEEDED && error?.code !== status.UNAVAILABLE),
      );
    });
  }

  /** Returns why the server does not serve, such as an error of TLS, or undefined if it does. */
  check(deadline: number): Promise<string | undefined> {
    return new Promise((resolve) => {
      this.health.check({ service: "" }, new Metadata(), { deadline }, (error, response) => {
        if (error !== null) resolve(error.details);
        else resolve(response.status === HealthCheckResponse_ServingStatus.SERVING ? undefined : "not serving");
      });
    });
  }
}
