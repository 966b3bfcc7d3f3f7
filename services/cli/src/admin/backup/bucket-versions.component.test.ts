import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { checkVersions, signedHeaders } from "./bucket-versions.ts";

const keys = (id: string, secret: string) =>
  new Map(Object.entries({ AWS_ACCESS_KEY_ID: Buffer.from(id), AWS_SECRET_ACCESS_KEY: Buffer.from(secret) }));

it("signs a request like botocore", () => {
  const url = new URL("https://s3.eu-west-1.amazonaws.com/b/x/version-probe?versionId=a%2Bb");
  expect(signedHeaders("DELETE", url, keys("id", "secret"), Date.UTC(2026, 0, 2))["authorization"]).toBe(
    "AWS4-HMAC-SHA256 Credential=id/20260102/eu-west-1/s3/aws4_request, " +
      "SignedHeaders=host;x-amz-content-sha256;x-amz-date, " +
      "Signature=c621751c9ef5312491aa15217601684a865ae974cfdcbfc41284af602ce2c127",
  );
});

it.each([
  ["v+1", 403, 204, /^the bucket keeps old versions/],
  ["v+1", 204, 204, /^warning: this key can delete old versions/],
  ["v+1", 403, 403, /^warning: failed to check .*HTTP 403/],
  ["v+1", 500, 204, /^warning: failed to check .*HTTP 500/],
  ["null", 403, 204, /^warning: the bucket keeps no old versions/],
  [undefined, 403, 204, /^warning: the bucket keeps no old versions/],
])(
  "reports the version %s, whose deletion gets %i and that of its file %i",
  async (version, ofVersion, ofFile, text) => {
    const statuses: Record<string, number> = {
      "PUT /b/x/version-probe": 200,
      "DELETE /b/x/version-probe?versionId=v%2B1": ofVersion,
      "DELETE /b/x/version-probe": ofFile,
    };
    const server = createServer(({ method, url }, response) => {
      response.writeHead(statuses[`${method} ${url}`] ?? 400, version ? { "x-amz-version-id": version } : {}).end();
    });
    onTestFinished(() => void server.close());
    await once(server.listen(0, "127.0.0.1"), "listening");
    const root = `s3:http://127.0.0.1:${(server.address() as AddressInfo).port}/b/x`;
    expect(await checkVersions(root, keys("id", "secret"))).toMatch(text);
  },
);
