import { RUNTIME_RELEASES } from "@trireme/contracts";
import { expect, it } from "vitest";
import { checkEscapes, checkNodeEscapes } from "./escapes.ts";

it.each([
  ["runc", "1.1.5+ds1-1", "21626 31133 52565 52881 41579"],
  ["runc", "1.1.5+ds1-1+deb12u1", "31133 52565 52881 41579"],
  ["runc", "1.1.15+ds1-2+b4", "31133 52565 52881 41579"],
  ["runc", "1.1.15+ds1-2+deb13u1", "52881 41579"],
  ["runc", "1.1.15+ds1-2+deb13u10", "52881 41579"],
  ["runc", "1.2.8", "41579"],
  ["runc", "1.3.2", "31133 52565 52881 41579"],
  ["runc", "1.3.6+ds1-1", undefined],
  ["runc", "1.4.1", "41579"],
  ["runc", "1.10.0", undefined],
  ["containerd", "1.6.20~ds1-1+deb12u3", "46680 47262"],
  ["containerd", "1.7.32", "47262"],
  ["containerd", "1.7.33", undefined],
  ["containerd", "2.1.0", "47290 46680 47262 50195 53489 53492"],
  ["containerd", "2.1.9+unknown", undefined],
  ["containerd", "2.2.4", "47262 50195 53489 53492"],
])("%s %s has the escapes %s", (program, release, ids) => {
  expect(checkEscapes(program, release)[0]?.message.match(/\d{5}/g)?.join(" ")).toBe(ids);
});

it("warns once for the nodes with the same release, and skips nodes without a report", () => {
  const annotations = { [RUNTIME_RELEASES]: "containerd=2.1.9,runc=1.3.0" };
  const nodes = [{ name: "a", annotations }, { name: "b", annotations }, { name: "new" }];
  expect(checkNodeEscapes(nodes.map((metadata) => ({ metadata })))).toMatchObject([
    {
      level: "warn",
      message: expect.stringContaining("runc 1.3.0 on a, b has"),
      remedy: expect.stringContaining("1.3.6"),
    },
  ]);
});

it.each([
  ["24.21.0", "24.24.0"],
  ["24.23.0", "24.24.0"],
  ["24.24.0", undefined],
  ["25.9.0", "26.15.0"],
  ["26.15.1", undefined],
])("advises an agent on Node %s to install %s", (release, fix) => {
  const annotations = { [RUNTIME_RELEASES]: `containerd=2.1.9,runc=1.3.6,node=${release}` };
  const [warning] = checkNodeEscapes([{ metadata: { name: "a", annotations } }]);
  expect(warning?.remedy?.match(/install node (\S+)/)?.[1]).toBe(fix);
});
