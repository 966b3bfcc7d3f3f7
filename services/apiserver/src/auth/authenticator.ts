import type { TLSSocket } from "node:tls";
import { type Clock, TriremeError, hasCode } from "@trireme/base";
import { projectOfUser } from "@trireme/contracts";
import type { ConnectionGuard } from "@trireme/overload";
import type { Logger } from "@trireme/telemetry";
import type { Caller } from "../request/request.ts";
import { ANONYMOUS, type User, flowOf, isComponent } from "../request/user.ts";
import { certificateOf } from "./client-certificate.ts";
import { checkMemberSource } from "./members.ts";
import type { Credential } from "./tokens/claims.ts";
import type { TokenAuthority } from "./tokens/token-authority.ts";

/** Interval at which long-running requests are authenticated and authorized again. */
const RECHECK_MS = 1000;

interface RequestOptions {
  /** Whether the cache suffices, so that the store is not read. */
  readonly allowsStale?: boolean;
  /** The header `X-Forwarded-For`. */
  readonly forwardedFor?: string | undefined;
}

/** Authenticates requests by the connection's client certificate or, without one, by a bearer token. */
export class Authenticator {
  private readonly tokens: TokenAuthority;
  private readonly onCertificate: (remainingSeconds: number) => void;
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly connections: ConnectionGuard;

  /** `onCertificate` receives the remaining lifetime of each request's certificate. */
  constructor(
    tokens: TokenAuthority,
    onCertificate: (remainingSeconds: number) => void,
    connections: ConnectionGuard,
    clock: Clock,
    log: Logger,
  ) {
    this.tokens = tokens;
    this.connections = connections;
    this.onCertificate = onCertificate;
    this.clock = clock;
    this.log = log;
  }

  /**
   * Returns the authenticated user, or {@link ANONYMOUS} if the request carries no credentials. Throws Unauthorized for
   * invalid credentials, and closes the connection after repeated failures.
   */
  async userOf(socket: TLSSocket, authorization: string | undefined, options: RequestOptions = {}): Promise<User> {
    const { allowsStale = false, forwardedFor } = options;
    try {
      const user = await this.authenticate(socket, authorization, allowsStale);
      if (projectOfUser(user.name) !== undefined) {
        throw new TriremeError("Unauthorized", `Unauthorized: "${user.name}" is reserved for the project controller`);
      }
      if (user.member) checkMemberSource(user.member, socket.remoteAddress, forwardedFor);
      if (user === ANONYMOUS) this.connections.touch(socket);
      else this.connections.authenticate(socket, flowOf(user).key);
      return user;
    } catch (thrown) {
      if (hasCode(thrown, "Unauthorized")) this.connections.refuse(socket);
      throw thrown;
    }
  }

  /** Describes the credential that {@link userOf} has accepted for `user`. */
  credentialOf(socket: TLSSocket, authorization: string | undefined, user: User): Credential {
    return certificateOf(socket) ?? this.tokens.credentialOf(bearerToken(authorization) ?? "", user);
  }

  /**
   * Calls `abort` once a long-running request has lost its credential, or a permission that it has used. Returns a
   * function that cancels this. Components are exempt: they have most of the watches, and fixed permissions.
   */
  onRevoked(
    { user, actor = user, permissions = [] }: Caller,
    credential: () => Credential,
    abort: () => void,
  ): () => void {
    if (isComponent(actor)) return () => {};
    let isCancelled = false;
    const isValid = async (): Promise<boolean> => {
      for (const decide of permissions) if (!(await decide()).allowed) return false;
      return (await this.tokens.problemOf(credential(), true)) === undefined;
    };
    const check = async (): Promise<void> => {
      // The store is read only to confirm a loss that the cache shows, so an error counts as one.
      const continues = await isValid().catch(() => false);
      if (isCancelled) return;
      if (continues) cancel = this.clock.after(RECHECK_MS, () => void check());
      else abort();
    };
    let cancel = this.clock.after(RECHECK_MS, () => void check());
    return () => {
      isCancelled = true;
      cancel();
    };
  }

  private async authenticate(
    socket: TLSSocket,
    authorization: string | undefined,
    allowsStale: boolean,
  ): Promise<User> {
    const certificate = certificateOf(socket);
    if (certificate !== undefined) {
      this.onCertificate((certificate.expiresAt - this.clock.now()) / 1000);
      const problem = certificate.key && (await this.tokens.admit(certificate, allowsStale));
      if (problem)
        throw new TriremeError("Unauthorized", `Unauthorized: invalid client certificate (${problem})`, {
          reason: "CredentialRevoked",
        });
      return certificate.user;
    }
    const token = bearerToken(authorization);
    if (token === undefined) return ANONYMOUS;
    const found = await this.tokens.authenticate(token, undefined, allowsStale);
    if (found.user !== undefined) return found.user;
    // Do not return the reason to the client: it could help an attacker forge a token.
    this.log.debug("rejected bearer token", { reason: found.reason });
    throw new TriremeError("Unauthorized", "Unauthorized");
  }
}

function bearerToken(authorization = ""): string | undefined {
  return /^Bearer +(\S+) *$/i.exec(authorization)?.[1];
}
