import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "node:tls";
import { APISERVER_NAME, createCa, issue, writeKeyPair, writePrivateFile } from "@trireme/pki";
import { expect, it, onTestFinished } from "vitest";
import { startGateway } from "../../../testing/gateway.ts";

it("closes the connections of a CA that a rotation has dropped", async () => {
  const dir = mkdtempSync(join(tmpdir(), "trireme-gateway-"));
  const { pkiDir, stop, target } = await startGateway(dir, dir, {});
  onTestFinished(() => stop().then(() => rmSync(dir, { recursive: true })));
  const socket = connect(target).on("error", () => {});
  socket.write("GET / HTTP/1.1\r\nhost: gateway\r\n\r\n");
  await once(socket, "data");
  const ca = await createCa("next");
  writePrivateFile(join(pkiDir, "ca.crt"), ca.cert);
  writeKeyPair(pkiDir, "apiserver", await issue({ ca, cn: APISERVER_NAME, sans: [target.host], server: true }));
  await expect.poll(() => socket.closed, { timeout: 10_000 }).toBe(true);
});
