import type { TLSSocket } from "node:tls";
import { type Clock, TriremeError, hasCode } from "@trireme/base";
import { USERS_NAMESPACE, projectOfUser } from "@trireme/extensions";
import type { ConnectionGuard } from "@trireme/overload";
import type { Logger } from "@trireme/telemetry";
import { ANONYMOUS, type User, accountNamespace, flowOf } from "../request/user.ts";
import { expiryOf, userOfConnection } from "./client-certificate.ts";
import type { Credential } from "./tokens/claims.ts";
import type { TokenAuthority } from "./tokens/token-authority.ts";

/** Interval at which the open requests of a project's user are authenticated again. */
const RECHECK_MS = 1000;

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
   * invalid credentials, and closes the connection after repeated failures. With `allowsStale`, the store is not read.
   */
  async userOf(socket: TLSSocket, authorization: string | undefined, allowsStale = false): Promise<User> {
    try {
      const user = await this.authenticate(socket, authorization, allowsStale);
      if (projectOfUser(user.name) !== undefined) {
        throw new TriremeError("Unauthorized", `Unauthorized: "${user.name}" is reserved for the project controller`);
      }
      if (user === ANONYMOUS) this.connections.touch(socket);
      else this.connections.authenticate(socket, flowOf(user).key);
      return user;
    } catch (thrown) {
      if (hasCode(thrown, "Unauthorized")) this.connections.refuse(socket);
      throw thrown;
    }
  }

  /** Describes the credential that {@link userOf} has accepted. */
  credentialOf(socket: TLSSocket, authorization: string | undefined): Credential {
    const expiresAt = expiryOf(socket);
    return expiresAt === undefined ? this.tokens.credentialOf(bearerToken(authorization) ?? "") : { expiresAt };
  }

  /**
   * Calls `abort` once the user of a project has been removed or has expired, so that watches and streams end too.
   * Returns a function that cancels this. As in Kubernetes, the requests of other users are authenticated only once.
   */
  onRevoked(user: User, authorization: string | undefined, abort: () => void): () => void {
    const token = accountNamespace(user.name) === USERS_NAMESPACE ? bearerToken(authorization) : undefined;
    if (token === undefined) return () => {};
    const check = (): void => {
      if (this.tokens.isRevoked(token)) abort();
      else cancel = this.clock.after(RECHECK_MS, check);
    };
    let cancel = this.clock.after(RECHECK_MS, check);
    return () => cancel();
  }

  private async authenticate(
    socket: TLSSocket,
    authorization: string | undefined,
    allowsStale: boolean,
  ): Promise<User> {
    const user = userOfConnection(socket);
    const expiresAt = expiryOf(socket);
    if (expiresAt !== undefined) this.onCertificate((expiresAt - this.clock.now()) / 1000);
    const token = user === ANONYMOUS ? bearerToken(authorization) : undefined;
    if (token === undefined) return user;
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
