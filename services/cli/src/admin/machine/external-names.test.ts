import { expect, it } from "vitest";
import { externalNamesOf } from "./external-names.ts";

const before = { externalAddress: "203.0.113.7", tlsSans: ["a.example"] };

it("keeps, adds and removes names", () => {
  expect(externalNamesOf({}, before)).toEqual(before);
  const tlsSan = ["B.example,*.c.example", "a.example", "2001:db8::1"];
  expect(externalNamesOf({ tlsSan }, before).tlsSans).toEqual(["a.example", "b.example", "*.c.example", "2001:db8::1"]);
  expect(externalNamesOf({ tlsSan: ["", "b"] }, before).tlsSans).toEqual(["b"]);
  expect(externalNamesOf({ tlsSan: [""], externalAddress: "" }, before)).toEqual({});
});

it.each(["https://a.example", "a.example:6443", "a b", "-a", "10.0.0.256", "fe80::1%eth0"])(
  "rejects the name %s",
  (name) => {
    expect(() => externalNamesOf({ tlsSan: [name] })).toThrow(`--tls-san ${name}`);
  },
);

it.each(["a.example", "127.0.0.1", "0.0.0.0", "2001:db8::1"])("rejects the external address %s", (externalAddress) => {
  expect(() => externalNamesOf({ externalAddress })).toThrow("unicast IPv4");
});

it("keeps the cloud provider until it is set to none", () => {
  const external = externalNamesOf({ cloudProvider: "external", providerId: "aws:///eu-west-1a/i-0a" });
  expect(externalNamesOf({}, external).cloud).toEqual({ providerId: "aws:///eu-west-1a/i-0a" });
  expect(externalNamesOf({ cloudProvider: "none" }, external)).toEqual({});
  expect(() => externalNamesOf({ providerId: "hcloud://1" })).toThrow("needs --cloud-provider");
});
