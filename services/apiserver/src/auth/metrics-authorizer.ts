import type { MetricsAuthorizer } from "@trireme/telemetry";
import { forbiddenPath, unauthenticated } from "../request/policy.ts";
import { ANONYMOUS } from "../request/user.ts";
import type { Authenticator } from "./authenticator.ts";
import type { Authorizer } from "./authorizer.ts";

/** Returns an authorizer for metrics endpoints that applies the API's authentication and authorization. */
export function createMetricsAuthorizer(authenticator: Authenticator, authorizer: Authorizer): MetricsAuthorizer {
  return async ({ socket, authorization, path }) => {
    const user = await authenticator.userOf(socket, authorization);
    if (user === ANONYMOUS) throw unauthenticated();
    if (!authorizer.authorizePath(user, "get", path).allowed) throw forbiddenPath(user, "get", path);
  };
}
