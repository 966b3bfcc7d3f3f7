import { TriremeError } from "@trireme/base";
import { describe, expect, it } from "vitest";
import { type PullFailure, pullAction, pullAdvice } from "./pull-advice.ts";

const denied = new TriremeError("InternalError", "unexpected status: 401 Unauthorized");
const missing = new TriremeError("NotFound", "not found");
const unreachable = new TriremeError("InternalError", "dial tcp: i/o timeout");
const limited = new TriremeError("InternalError", "429 Too Many Requests - Server message: toomanyrequests: ...");
const untrusted = new TriremeError("InternalError", "x509: certificate signed by unknown authority");
const expired = new TriremeError("InternalError", "x509: certificate has expired or is not yet valid");
const plain = new TriremeError("InternalError", "http: server gave HTTP response to HTTPS client");
const base = { image: "app:1", error: missing, isLocal: false, used: [], given: [] };

describe("pullAdvice", () => {
  it.each<[expected: string, failure: Partial<PullFailure>]>([
    ['Registry docker.io rejected the credentials of Secret "a"', { error: denied, used: ["a"], isLocal: true }],
    ["The image is already present on this node", { error: denied, isLocal: true }],
    ['None of the imagePullSecrets ("a") has credentials for registry docker.io', { error: denied, given: ["a"] }],
    [
      "Registry docker.io requires credentials, or the image does not exist: run `tri login docker.io`",
      { error: denied },
    ],
    ["Check the name and the tag", { error: missing, used: ["a"] }],
    ["Check the name and that the registry can be reached", { error: unreachable }],
    ["limits the rate of pulls: run `tri login docker.io`", { error: limited, isLocal: true }],
    ["limits the rate of pulls: try again later", { error: limited, used: ["a"] }],
    ['add the line "docker.io" and the CA\'s certificate to the setting images.registries', { error: untrusted }],
    [
      "Nodes do not pull from 127.0.0.1:5000",
      { error: new TriremeError("InternalError", "dial tcp 127.0.0.1:5000: connect: protocol not available") },
    ],
    ["check its names, its expiry and the node's clock", { error: expired }],
    ['add the line "http://docker.io" to the setting images.registries', { error: plain }],
  ])("%s", (expected, failure) => {
    expect(pullAdvice({ ...base, ...failure })).toContain(expected);
  });
});

it.each<[action: string, failure: Partial<PullFailure>]>([
  ["Authenticate", { error: denied }],
  ["Authenticate", { error: denied, used: ["a"], isLocal: true }],
  ["RefreshImage", { error: denied, isLocal: true }],
  ["AwaitRateLimit", { error: limited }],
  ["TrustRegistry", { error: untrusted }],
  ["PullImage", { used: ["a"] }],
])("the action of a failed pull is %s", (action, failure) => {
  expect(pullAction({ ...base, ...failure })).toBe(action);
});
