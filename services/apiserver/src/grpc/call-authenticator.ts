import type { TLSSocket } from "node:tls";
import type { Metadata } from "@grpc/grpc-js";
import { TriremeError } from "@trireme/base";
import type { TlsFiles, TlsListener } from "@trireme/pki";
import { commandIn } from "@trireme/contracts";
import { DeployServiceService } from "@trireme/proto/trireme/api/v1/deploy";
import { ManifestServiceService } from "@trireme/proto/trireme/api/v1/manifest";
import { RequestAudit, objectRefOf } from "../audit/request-audit.ts";
import type { RequestHandlerParts } from "../http/request-handler.ts";
import { parseFence } from "../registry/fence.ts";
import { requestedUser } from "../auth/impersonation.ts";
import { requestersFor } from "../auth/tokens/claims.ts";
import { unauthenticated } from "../request/policy.ts";
import { ANONYMOUS, flowOf } from "../request/user.ts";
import type { Readiness } from "../http/health.ts";
import type { ProjectImages } from "../http/images/project-images.ts";
import type { Caller } from "../request/request.ts";

/** The methods that parse a text in their message before they authorize its objects. */
export const PARSING_METHODS: readonly string[] = [
  ManifestServiceService.apply.path,
  ManifestServiceService.patch.path,
  DeployServiceService.deploy.path,
];

/** Dependencies of the gRPC server. */
export interface GrpcParts extends Omit<RequestHandlerParts, "resources" | "routes" | "aggregated"> {
  readonly readiness: Readiness;
  readonly tls: TlsFiles;
  readonly images: ProjectImages;
}

/** The parts of a call needed for authentication. */
export interface CallMetadata {
  /** The path of the method. */
  readonly path: string;
  readonly metadata: Metadata;
  getPeer(): string;
}

/** Authenticates calls with the connection's certificate or a bearer token, like REST. */
export class CallAuthenticator {
  private readonly parts: Pick<GrpcParts, "audit" | "authenticator" | "pacer" | "pipeline">;
  private readonly listener: Pick<TlsListener, "socketOf">;

  constructor(
    parts: Pick<GrpcParts, "audit" | "authenticator" | "pacer" | "pipeline">,
    listener: Pick<TlsListener, "socketOf">,
  ) {
    this.parts = parts;
    this.listener = listener;
  }

  /**
   * Throws Unauthorized for missing or invalid credentials, and Forbidden if the caller is not allowed to impersonate
   * the user or to use the method. Calls `shed` if the user has too many requests waiting.
   */
  async authenticate(call: CallMetadata, shed: () => void): Promise<Caller> {
    const text = (key: string): string | undefined => call.metadata.get(key)[0]?.toString();
    const socket = this.socketOf(call);
    const origin = { uri: call.path, sourceIp: socket.remoteAddress, userAgent: text("user-agent") };
    const refusal = new RequestAudit(this.parts.audit, origin, "post");
    const audit: NonNullable<Caller["audit"]> = (verb, target, query) => {
      const uri = query === undefined ? call.path : `${call.path}?${query.toString()}`;
      const operation = new RequestAudit(this.parts.audit, { ...origin, uri }, verb);
      operation.user = refusal.user;
      operation.impersonated = refusal.impersonated;
      operation.received(verb, objectRefOf(target));
      return operation;
    };
    try {
      const forwardedFor = text("x-forwarded-for");
      const user = await this.parts.authenticator.userOf(socket, text("authorization"), { forwardedFor });
      refusal.user = user;
      await this.parts.pacer.start(flowOf(user), shed);
      if (user === ANONYMOUS) throw unauthenticated();
      const fence = parseFence(text("trireme-fence"));
      const requesters = () =>
        requestersFor(this.parts.authenticator.credentialOf(socket, text("authorization"), user));
      const { userAgent } = origin;
      const caller = { user, fence, command: commandIn(text), userAgent, audit, requesters, permissions: [] };
      const names = Object.keys(call.metadata.getMap());
      const impersonated = requestedUser((name) => call.metadata.get(name).map(String), names);
      refusal.impersonated = impersonated;
      const { access } = this.parts.pipeline;
      const effective = impersonated === undefined ? caller : await access.impersonate(caller, impersonated);
      if (PARSING_METHODS.includes(call.path)) await access.authorizeAnyWrite(effective.user);
      return effective;
    } catch (thrown) {
      refusal.failed(thrown);
      throw thrown;
    }
  }

  /** See {@link Authenticator.onRevoked}. */
  onRevoked(call: CallMetadata, caller: Caller, abort: () => void): () => void {
    const { authenticator } = this.parts;
    const socket = this.socketOf(call);
    const authorization = call.metadata.get("authorization")[0]?.toString();
    const credential = () => authenticator.credentialOf(socket, authorization, caller.actor ?? caller.user);
    return authenticator.onRevoked(caller, credential, abort);
  }

  private socketOf(call: CallMetadata): TLSSocket {
    const socket = this.listener.socketOf(call.getPeer());
    if (socket === undefined) throw new TriremeError("Cancelled", "the connection is closed");
    return socket;
  }
}
