import { DEFAULT_RANGES } from "@trireme/machine";
import { expect, it } from "vitest";
import { type Route, checkNewRanges, checkUnchanged, newRanges, overlapsOf } from "./ranges.ts";

it.each(["10.1.0.1/16", "10.1.0.0", "10.1.0.0/25", "8.0.0.0/7", "127.0.0.0/16", "fd00::/64"])(
  "rejects %s",
  (podCidr) => {
    expect(() => newRanges({ podCidr })).toThrow(`--pod-cidr ${podCidr}`);
  },
);

it("rejects ranges that overlap each other, or differ from those of the cluster", () => {
  expect(newRanges({ podCidr: "10.1.0.0/20" })).toEqual({ podCidr: "10.1.0.0/20", serviceCidr: "10.96.0.0/16" });
  expect(() => newRanges({ serviceCidr: "10.244.5.0/24" })).toThrow("overlaps the Service range");
  checkUnchanged({ podCidr: DEFAULT_RANGES.podCidr }, DEFAULT_RANGES);
  expect(() => checkUnchanged({ podCidr: "10.1.0.0/16" }, DEFAULT_RANGES)).toThrow("cannot be changed");
});

it.each<[Route, string[]]>([
  [{ dst: "default", gateway: "10.0.0.1" }, []],
  [{ dst: "0.0.0.0/1", dev: "tun0" }, []],
  [{ dst: "10.240.0.0/16", dev: "eth0" }, []],
  [{ dst: "10.248.0.0/16", dev: "eth0" }, []],
  [{ dst: "10.245.0.0/16", dev: "eth0" }, ["podCidr"]],
  [{ dst: "10.244.0.0/24", dev: "cni0" }, []],
  [{ dst: "10.244.1.0/24", gateway: "10.0.0.2", protocol: "84" }, []],
  [{ dst: "10.244.1.0/24", gateway: "10.0.0.2", protocol: "ovn" }, []],
  [{ dst: "10.96.0.0/16", type: "unreachable" }, []],
  [{ dst: "10.244.7.0/24", dev: "eth1" }, ["podCidr"]],
  [{ dst: "10.96.0.5", type: "local", dev: "lo" }, ["serviceCidr"]],
  [{ dst: "10.0.0.0/8", gateway: "10.0.0.1" }, ["podCidr summary", "serviceCidr summary"]],
])("finds the overlaps of %j", (route, expected) => {
  const found = overlapsOf(DEFAULT_RANGES, [route]);
  expect(found.map(({ key, isSummary }) => `${key}${isSummary ? " summary" : ""}`)).toEqual(expected);
});

it("suggests ranges that are free", () => {
  const fix = "run the command again with --pod-cidr 172.29.0.0/16 --service-cidr 172.28.0.0/16";
  expect(() => checkNewRanges(DEFAULT_RANGES, [{ dst: "10.0.0.0/8", dev: "eth1" }])).toThrow(
    expect.objectContaining({ problems: [expect.objectContaining({ fix })] }),
  );
});
