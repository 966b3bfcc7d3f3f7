import type { TLSSocket } from "node:tls";
import { isDeepStrictEqual } from "node:util";
import { TriremeError, hasCode } from "@trireme/base";
import { fakeTlsSocket } from "@trireme/fixtures";
import { beforeEach, describe, expect, it } from "vitest";
import { delegatedAuthorizer } from "./delegated-authorizer.ts";
import type { ApiClient } from "./types.ts";

const ADMIN = { CN: "admin", O: ["system:masters", "others"] };
const SCRAPER = { CN: "prometheus", O: "scrapers" };

/** Returns a fake socket. It presents a client certificate only if `subject` is given. */
function socketOf(subject?: object, authorized = true, remoteAddress = "10.0.0.1"): TLSSocket {
  const certificate = subject && { subject, raw: Buffer.from("DER") };
  return Object.assign(fakeTlsSocket(certificate, authorized ? undefined : "CERT_HAS_EXPIRED"), { remoteAddress });
}

/** Review requests sent to the fake API. */
let reviews: { kind: string; spec: Record<string, unknown> }[];
let api: (kind: string, spec: Record<string, unknown>) => object | undefined;
let now: number;

const client = {
  raw: async (_method: string, _path: string, { body }: { body: { kind: string; spec: Record<string, unknown> } }) => {
    reviews.push({ kind: body.kind, spec: body.spec });
    const status = api(body.kind, body.spec);
    if (status === undefined) throw new TriremeError("ServiceUnavailable", "no apiserver is reachable");
    return { status: 201, body: Buffer.from(JSON.stringify({ status })) };
  },
} as unknown as ApiClient;

const allows = (allowed: boolean) => () => ({ allowed });
const unreachable = (): undefined => undefined;

describe("delegatedAuthorizer", () => {
  let authorize: ReturnType<typeof delegatedAuthorizer>;
  const outcomeOf = (socket: TLSSocket, authorization?: string, path = "/metrics"): Promise<string> =>
    Promise.resolve(authorize({ socket, authorization, path })).then(
      () => "allowed",
      (error: TriremeError) => error.code,
    );

  beforeEach(() => {
    reviews = [];
    now = 0;
    api = allows(true);
    authorize = delegatedAuthorizer(client, () => now);
  });

  it("checks the user of the certificate, all its groups, and the path", async () => {
    expect(await outcomeOf(socketOf({ CN: ["prometheus"], O: ["a", "b"] }))).toBe("allowed");
    const spec = { user: "prometheus", groups: ["a", "b", "system:authenticated"] };
    const nonResourceAttributes = { verb: "get", path: "/metrics" };
    expect(reviews).toMatchObject([{ kind: "SubjectAccessReview", spec: { ...spec, nonResourceAttributes } }]);
    api = allows(false);
    expect(await outcomeOf(socketOf(SCRAPER))).toBe("Forbidden");
  });

  it.each([
    ["metrics", ["/metrics", "/metrics/cadvisor", "/metrics/resource"]],
    ["stats", ["/stats/summary"]],
    ["pods", ["/pods"]],
    ["proxy", ["/pods", "/metricsx"]],
  ])("grants nodes/%s the paths that a kubelet does", async (subresource, expected) => {
    authorize = delegatedAuthorizer(client, () => (now += 1000), "n1");
    const granted = { verb: "get", version: "v1", resource: "nodes", subresource, name: "n1" };
    api = (_, { resourceAttributes }) => ({ allowed: isDeepStrictEqual(resourceAttributes, granted) });
    const paths: string[] = [];
    for (const path of ["/metrics", "/metrics/cadvisor", "/metrics/resource", "/stats/summary", "/pods", "/metricsx"]) {
      if ((await outcomeOf(socketOf(SCRAPER), undefined, path)) === "allowed") paths.push(path);
    }
    expect(paths).toEqual(expected);
  });

  it("accepts the permission for the path on a node too", async () => {
    authorize = delegatedAuthorizer(client, () => now, "n1");
    api = (_, { nonResourceAttributes }) => ({ allowed: nonResourceAttributes !== undefined });
    expect(await outcomeOf(socketOf(SCRAPER))).toBe("allowed");
  });

  it("rejects requests without a valid certificate or token, without a review", async () => {
    expect(await outcomeOf(socketOf())).toBe("Unauthorized");
    expect(await outcomeOf(socketOf(), "Basic dTpw")).toBe("Unauthorized");
    expect(await outcomeOf(socketOf(ADMIN, false))).toBe("Unauthorized");
    // An invalid certificate is rejected even with a valid token.
    expect(await outcomeOf(socketOf(SCRAPER, false), "Bearer good")).toBe("Unauthorized");
    expect(await outcomeOf(socketOf({ O: "system:masters" }))).toBe("Unauthorized");
    expect(reviews).toEqual([]);
  });

  it("allows system:masters while no apiserver is reachable, unless it was revoked before", async () => {
    api = unreachable;
    expect(await outcomeOf(socketOf(ADMIN))).toBe("allowed");
    api = allows(false);
    now = 5001;
    expect(await outcomeOf(socketOf(ADMIN))).toBe("Forbidden");
    api = unreachable;
    now = 1e7;
    expect(await outcomeOf(socketOf(ADMIN), undefined, "/pods")).toBe("Forbidden");
  });

  it("authenticates tokens with a TokenReview", async () => {
    const user = { username: "system:serviceaccount:m:p", uid: "7", groups: ["system:serviceaccounts"] };
    api = (kind, { token, user: name }) =>
      kind === "TokenReview" ? { authenticated: token === "good", user } : { allowed: name === user.username };
    expect(await outcomeOf(socketOf(), "bearer good")).toBe("allowed");
    expect(reviews[1]!.spec).toMatchObject({ user: user.username, uid: "7", groups: user.groups });
    expect(await outcomeOf(socketOf(), "Bearer bad")).toBe("Unauthorized");
  });

  it("caches permission for 30 s and rejection for 5 s, by caller and path", async () => {
    await outcomeOf(socketOf(SCRAPER));
    now = 30_000;
    await outcomeOf(socketOf(SCRAPER));
    expect(reviews).toHaveLength(1);
    await outcomeOf(socketOf(SCRAPER), undefined, "/metrics/cadvisor");
    await outcomeOf(socketOf({ ...SCRAPER, O: "others" }));
    expect(reviews).toHaveLength(3);
    now = 30_001;
    api = allows(false);
    expect(await outcomeOf(socketOf(SCRAPER))).toBe("Forbidden");
    now = 35_001;
    api = allows(true);
    expect(await outcomeOf(socketOf(SCRAPER))).toBe("Forbidden");
    now = 35_002;
    expect(await outcomeOf(socketOf(SCRAPER))).toBe("allowed");
  });

  it("uses an expired permission for ten minutes while no apiserver is reachable", async () => {
    await outcomeOf(socketOf(SCRAPER));
    api = unreachable;
    now = 600_000;
    expect(await outcomeOf(socketOf(SCRAPER))).toBe("allowed");
    expect(await outcomeOf(socketOf({ CN: "unknown" }))).toBe("ServiceUnavailable");
    now = 600_001;
    expect(await outcomeOf(socketOf(SCRAPER))).toBe("ServiceUnavailable");
  });

  it("does not allow a rejected caller while no apiserver is reachable", async () => {
    api = allows(false);
    await outcomeOf(socketOf(SCRAPER));
    api = unreachable;
    now = 6_000;
    expect(await outcomeOf(socketOf(SCRAPER))).toBe("ServiceUnavailable");
  });

  it("caches a limited number of callers and evicts the oldest", async () => {
    for (let i = 0; i <= 256; i++) {
      now += 100;
      await outcomeOf(socketOf({ CN: `c${i}` }));
    }
    expect(reviews).toHaveLength(257);
    await outcomeOf(socketOf({ CN: "c256" }));
    expect(reviews).toHaveLength(257);
    now += 1000;
    await outcomeOf(socketOf({ CN: "c0" }));
    expect(reviews).toHaveLength(258);
  });

  it("sends at most ten reviews per second and source, without affecting other callers", async () => {
    const tokens = (kind: string, { token }: Record<string, unknown>) =>
      kind === "TokenReview"
        ? { authenticated: token === "good", user: { username: "prometheus" } }
        : { allowed: true };
    api = tokens;
    expect(await outcomeOf(socketOf(), "Bearer good")).toBe("allowed");
    now = 29_000;
    const outcomes = new Set<string>();
    for (let i = 0; i < 1000; i++) outcomes.add(await outcomeOf(socketOf(), `Bearer bad${i}`));
    expect([outcomes, reviews.length]).toEqual([new Set(["Unauthorized", "ServiceUnavailable"]), 12]);
    expect(await outcomeOf(socketOf(undefined, true, "10.0.0.2"), "Bearer good", "/other")).toBe("allowed");
    expect(await outcomeOf(socketOf(SCRAPER), undefined, "/other")).toBe("allowed");
    now = 31_000;
    for (let i = 0; i < 1000; i++) await outcomeOf(socketOf(), undefined, `/invented/${i}`);
    expect(await outcomeOf(socketOf(), "Bearer good")).toBe("allowed");
  });

  it("has no tokens in errors", async () => {
    api = unreachable;
    const error = await Promise.resolve(
      authorize({ socket: socketOf(), authorization: "Bearer secret-token", path: "/" }),
    ).catch((thrown: unknown) => thrown);
    expect(hasCode(error, "ServiceUnavailable")).toBe(true);
    expect(String(error)).not.toContain("secret-token");
  });
});
