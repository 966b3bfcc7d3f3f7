import { expect, it } from "vitest";
import { hostPortRemoval } from "./host-ports.ts";

const port = (network: string, chain: string): string =>
  String.raw`CNI-HOSTPORT-DNAT -p tcp -m comment --comment "dnat name: \"${network}\" id: \"1\"" -j ${chain}`;
const ENTRY = "PREROUTING -m addrtype --dst-type LOCAL -j CNI-HOSTPORT-DNAT";
const DOCKER = "*nat\n:DOCKER - [0:0]\n-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER\n";
const OURS = `${DOCKER}:CNI-HOSTPORT-DNAT - [0:0]\n-A ${ENTRY}\n-A ${port("trireme", "CNI-DN-1")}\n`;

it("changes nothing in a table without host ports", () => {
  expect(hostPortRemoval(DOCKER)).toBe("");
});

it("removes the shared chains with the last host port", () => {
  expect(hostPortRemoval(OURS)).toBe(
    `*nat\n-D ${ENTRY}\n-F CNI-DN-1\n-F CNI-HOSTPORT-DNAT\n-X CNI-DN-1\n-X CNI-HOSTPORT-DNAT\nCOMMIT\n`,
  );
});

it("keeps the host ports of other networks", () => {
  expect(hostPortRemoval(`${OURS}-A ${port("podman", "CNI-DN-2")}\n`)).toBe(
    `*nat\n-D ${port("trireme", "CNI-DN-1")}\n-F CNI-DN-1\n-X CNI-DN-1\nCOMMIT\n`,
  );
});
