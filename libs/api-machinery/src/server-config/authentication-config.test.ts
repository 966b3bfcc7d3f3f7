import { Problems } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { readAuthenticationConfig } from "./authentication-config.ts";
import { mapClaims } from "./map-claims.ts";

const issuer = { url: "https://id.example.org", audiences: ["tri"] };
const username = { claim: "email", prefix: "" };

function read(jwt: object, others: object = {}) {
  const problems = new Problems();
  const head = { apiVersion: "apiserver.config.k8s.io/v1", kind: "AuthenticationConfiguration" };
  const document = { ...head, jwt: [{ issuer, claimMappings: { username }, ...jwt }], ...others };
  return { config: readAuthenticationConfig(document, problems), fields: problems.list.map(({ field }) => field) };
}

describe("an AuthenticationConfiguration", () => {
  it.each([
    [{ issuer: { ...issuer, url: "http://id.example.org" } }, "issuer.url"],
    [{ issuer: { ...issuer, audiences: [] } }, "issuer.audiences"],
    [{ issuer: { ...issuer, egressSelectorType: "cluster" } }, "issuer.egressSelectorType"],
    [{ claimMappings: {} }, "claimMappings.username"],
    [{ claimMappings: { username: { claim: "sub" } } }, "claimMappings.username.prefix"],
    [{ claimMappings: { username: { claim: "sub", prefix: "system:" } } }, "claimMappings.username.prefix"],
    [{ claimMappings: { username: { expression: "1" } } }, "claimMappings.username.expression"],
    [{ claimMappings: { username: { expression: "claims.email" } } }, "claimValidationRules"],
    [
      { claimMappings: { username, extra: [{ key: "trireme.io/host-id", valueExpression: "'a'" }] } },
      "claimMappings.extra[0].key",
    ],
    [{ userValidationRules: [{ expression: "claims.a" }] }, "userValidationRules[0].expression"],
  ])("with %j is rejected at %s", (jwt, field) => {
    expect(read(jwt)).toEqual({ config: undefined, fields: [`jwt[0].${field}`] });
  });

  it("cannot enable anonymous access", () => {
    expect(read({}, { anonymous: { enabled: true } }).fields).toEqual(["anonymous"]);
  });
});

describe("mapClaims", () => {
  const { config } = read({
    claimValidationRules: [
      { claim: "hd", requiredValue: "example.org" },
      { expression: "claims.exp - claims.iat <= 3600", message: "too long" },
    ],
    claimMappings: {
      username,
      groups: { expression: "claims.roles.split(',')" },
      uid: { claim: "sub" },
      extra: [{ key: "example.org/team", valueExpression: "claims.?team.orValue('')" }],
    },
    userValidationRules: [{ expression: "!('banned' in user.groups)", message: "banned" }],
  });
  const claims = { email: "a@example.org", sub: "1", hd: "example.org", roles: "dev,ops", iat: 0, exp: 60 };

  it("maps claims and expressions", () => {
    const user = { username: "a@example.org", uid: "1", groups: ["dev", "ops"], extra: {} };
    expect(mapClaims(config![0]!, claims)).toEqual(user);
    expect(mapClaims(config![0]!, { ...claims, team: "x" }).extra).toEqual({ "example.org/team": ["x"] });
  });

  it.each([
    [{ hd: "other.org" }, "'hd' failed"],
    [{ exp: 9000 }, "too long"],
    [{ email_verified: false }, "not verified"],
    [{ email: "" }, "non-empty"],
    [{ email: "system:kube-scheduler" }, "reserved"],
    [{ roles: "dev,system:masters" }, "reserved"],
    [{ roles: "dev, system:masters" }, "spaces"],
    [{ roles: 1 }, "resulted in error"],
    [{ roles: "banned" }, "banned"],
  ])("rejects %j", (change, reason) => {
    expect(() => mapClaims(config![0]!, { ...claims, ...change })).toThrow(reason);
  });
});
