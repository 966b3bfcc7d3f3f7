import { validateCreate } from "@trireme/api-machinery";
import { describe, expect, it } from "vitest";
import { CERTIFICATESIGNINGREQUESTS, type CertificateSigningRequest, tableFor } from "../../index.ts";

const VALID = { request: "LS0=", signerName: "example.com/a", usages: ["client auth"], username: "jane" };

function request(spec: object, status?: object): CertificateSigningRequest {
  return { metadata: { name: "Node:1" }, spec: { ...VALID, ...spec }, status } as CertificateSigningRequest;
}

describe("a CertificateSigningRequest", () => {
  it.each<[object, string[]]>([
    [{}, []],
    [{ usages: [] }, ["spec.usages: Required value"]],
    [{ usages: ["signing", "signing"] }, ['spec.usages[1]: Duplicate value: "signing"']],
    [{ usages: ["all"] }, [expect.stringMatching(/^spec.usages\[0\]: Unsupported value: "all": supported/) as string]],
    [
      { signerName: "signer" },
      [
        `spec.signerName: Invalid value: "signer": must be a fully qualified domain and path of the form 'example.com/signer-name'`,
      ],
    ],
    [
      { expirationSeconds: 60 },
      ["spec.expirationSeconds: Invalid value: 60: may not specify a duration less than 600 seconds (10 minutes)"],
    ],
  ])("with %j: %j", (spec, expected) => {
    const errors = validateCreate(CERTIFICATESIGNINGREQUESTS, request(spec));
    expect(errors.map(({ field, message }) => `${field}: ${message}`)).toEqual(expected);
  });

  it("is printed with its decision", () => {
    const conditions = [{ type: "Approved", status: "True" }];
    const objects = [request({}), request({ expirationSeconds: 3600 }, { conditions, certificate: "LS0=" })];
    const { rows } = tableFor(CERTIFICATESIGNINGREQUESTS, objects, { now: 0 });
    expect(rows.map(({ cells }) => cells.slice(2))).toEqual([
      ["example.com/a", "jane", "<none>", "Pending"],
      ["example.com/a", "jane", "60m", "Approved,Issued"],
    ]);
  });
});
