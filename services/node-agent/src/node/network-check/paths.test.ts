import { expect, it } from "vitest";
import { droppingChains } from "./paths.ts";

it("finds the chains that dropped packets of the probes, and no others", () => {
  const packet = (from: string): string => `packet: iif "cni0" ip saddr ${from} ip daddr 10.96.0.1 tcp dport 443`;
  const trace = [
    `trace id 01 ip trireme-check trace-prerouting ${packet("10.244.0.5")}`,
    "trace id 01 ip filter FORWARD policy accept ",
    "trace id 01 inet strict forward policy drop ",
    `trace id 02 ip trireme-check trace-prerouting ${packet("10.244.0.5")}`,
    "trace id 02 ip filter ufw-user-input rule tcp dport 443 reject (verdict drop)",
    "trace id 02 inet strict forward policy drop ",
    `trace id 03 inet other input ${packet("10.244.0.50")}`,
    "trace id 03 inet other input policy drop ",
  ].join("\n");
  expect(droppingChains(trace, ["10.244.0.5"])).toEqual([
    { family: "inet", table: "strict", chain: "forward" },
    { family: "ip", table: "filter", chain: "ufw-user-input" },
  ]);
});
