/** Values of an Event's `action`: the step that has failed, where the reason of the Event covers several. */
export const EVENT_ACTIONS = {
  pullImage: "PullImage",
  /** The registry has rejected a pull. */
  authenticate: "Authenticate",
  /** The registry limits the rate of pulls. */
  awaitRateLimit: "AwaitRateLimit",
  /** The node does not accept the registry's certificate, or its lack of TLS. */
  trustRegistry: "TrustRegistry",
  /** The node already has the image of a failed pull. */
  refreshImage: "RefreshImage",
  /** A request to the issuer of certificates has failed, as opposed to a challenge. */
  callIssuer: "CallIssuer",
} as const;
