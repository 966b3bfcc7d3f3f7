import { expect, it } from "vitest";
import { reportedPort } from "./bridge-ports.ts";

const ip = "10.244.0.2" as Parameters<typeof reportedPort>[1];

it("uses the port that the runtime reports only if it is unambiguous", () => {
  const interfaces = {
    cni0: { Mac: "a" },
    eth0: { Mac: "b", Sandbox: "/run/netns/x" },
    veth1: { Mac: "c", Sandbox: "" },
  };
  expect(reportedPort(interfaces, ip)).toEqual({ device: "veth1", mac: "b", ip });
  expect(reportedPort({ ...interfaces, veth2: {} }, ip)).toBeUndefined();
  expect(reportedPort({}, ip)).toBeUndefined();
});
