import { describe, expect, it } from "vitest";
import { ipv4Contains, parseIpv4, parseIpv4Cidr, parsePort } from "./address.ts";

describe("address parsers", () => {
  it("accept only canonical IPv4 addresses", () => {
    expect(parseIpv4("10.0.0.1")).toBe("10.0.0.1");
    const others = [
      "10.0.0.01",
      "0x0a.0.0.1",
      "10.1",
      "167772161",
      " 10.0.0.1",
      "10.0.0.1 ",
      "10.0.0.1\n",
      "10.0.0.256",
    ];
    for (const text of [...others, "10.0.0.1\nroute flush", "", "::1", 10, undefined, ["10.0.0.1"]]) {
      expect(parseIpv4(text), String(text)).toBeUndefined();
    }
  });

  it("accept only ranges without host bits", () => {
    expect(parseIpv4Cidr("10.244.1.0/24")).toBe("10.244.1.0/24");
    expect(parseIpv4Cidr("0.0.0.0/0")).toBe("0.0.0.0/0");
    for (const text of [
      "10.244.1.1/24",
      "10.244.1.0",
      "10.244.1.0/024",
      "10.244.1.0/33",
      "10.244.1.0/24/1",
      "::/0",
      7,
    ]) {
      expect(parseIpv4Cidr(text), String(text)).toBeUndefined();
    }
    expect(ipv4Contains(parseIpv4Cidr("10.244.1.0/24")!, parseIpv4("10.244.1.255")!)).toBe(true);
    expect(ipv4Contains(parseIpv4Cidr("10.244.1.0/24")!, parseIpv4("10.244.2.0")!)).toBe(false);
  });

  it("accept ports from 1 to 65535", () => {
    expect([1, 65_535].map(parsePort)).toEqual([1, 65_535]);
    for (const port of [0, 65_536, -1, 1.5, "80", Number.NaN, undefined]) expect(parsePort(port)).toBeUndefined();
  });
});
