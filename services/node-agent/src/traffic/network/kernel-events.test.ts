import { expect, it } from "vitest";
import { isPodEvent } from "./kernel-events.ts";

it.each([
  ["16: veth9cd44e63@if2: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1500 qdisc noqueue master cni0 state UP", true],
  ["Deleted 16: veth9cd44e63@NONE: <BROADCAST,MULTICAST> mtu 1500 qdisc noop state DOWN", true],
  ["16: veth9cd44e63    inet6 fe80::8ad:7fff:fe32:61b7/64 scope link", true],
  ["Deleted fe80::/64 dev veth9cd44e63 proto kernel metric 256 pref medium", true],
  ["3: cni0: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1500 qdisc noqueue state UP", true],
  ["2: eth0@veth9cd44e63: <BROADCAST,MULTICAST> mtu 1500 qdisc noqueue state DOWN", false],
  ["2: veth0@if7: <BROADCAST,MULTICAST> mtu 1500 qdisc noqueue state DOWN", false],
  ["Deleted 2: eth0    inet 172.30.0.1/24 scope global eth0", false],
  ["Deleted 10.244.1.0/24 via 172.30.0.2 dev eth0 proto 84", false],
])("classifies the event %s", (line, expected) => {
  expect(isPodEvent(line)).toBe(expected);
});
