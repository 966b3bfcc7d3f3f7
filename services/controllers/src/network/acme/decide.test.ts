import type { Secret } from "@trireme/api";
import { ACME_ISSUED, type IngressPlan } from "@trireme/contracts";
import { expect, it } from "vitest";
import { dueAt, wantedCertificates } from "./decide.ts";

const DIRECTORY = "https://acme.example/dir";
const issued = { metadata: { name: "s", annotations: { [ACME_ISSUED]: DIRECTORY } } } as Secret;
const issuedBefore = { metadata: { name: "s", annotations: { [ACME_ISSUED]: "https://old.example/dir" } } } as Secret;
const wanted = { namespace: "n", secret: "s", hosts: ["a.example", "b.example"] };
const present = { hosts: new Set(wanted.hosts), fromMs: 300, toMs: 600 };

it.each([
  ["a missing Secret at once", undefined, undefined, 0],
  ["a Secret without a usable certificate at once", issued, undefined, 0],
  ["a certificate without one of the hosts at once", issued, { ...present, hosts: new Set(["a.example"]) }, 0],
  ["a certificate of another issuer at once", issuedBefore, present, 0],
  ["a certificate after two thirds of its lifetime", issued, present, 500],
  ["never the Secret of a user", { metadata: { name: "s" } } as Secret, undefined, undefined],
])("orders %s", (_, secret, certificate, expected) => {
  expect(dueAt(wanted, secret, certificate, DIRECTORY)).toBe(expected);
});

it("orders one certificate for all hosts of a Secret, without wildcards", () => {
  const certificate = (host: string, secret: string, isAutomatic = true) => ({
    host,
    namespace: "n",
    secret,
    isAutomatic,
  });
  const certificates = [
    certificate("b.example", "s"),
    certificate("*.example", "s"),
    certificate("c.example", "own", false),
    certificate("a.example", "s"),
  ];
  expect(wantedCertificates({ certificates } as unknown as IngressPlan)).toEqual([wanted]);
});
