import { expect, it } from "vitest";
import type { Driver } from "../cluster-plan.ts";
import { checkDrivers } from "./checks.ts";
import { type DriverProbes, type DriverRequest, chooseDriver } from "./choose.ts";

function allowing(...drivers: Driver[]): DriverProbes {
  const probe = (driver: Driver) => () =>
    drivers.includes(driver) ? undefined : { cause: `no ${driver}`, fix: `get ${driver}` };
  return { native: probe("native"), docker: probe("docker"), loopback: probe("loopback") };
}

const ALL = allowing("native", "docker", "loopback");
const PROJECT = { needsContainers: "the project" };

const choose = (request: Partial<DriverRequest>, probes: DriverProbes) =>
  chooseDriver(
    { cluster: "local", requested: undefined, existing: undefined, needsContainers: undefined, ...request },
    probes,
  );

it("chooses the first driver that the machine allows, and names the obstacles of the others", () => {
  expect(choose(PROJECT, ALL).driver).toBe("native");
  expect(choose(PROJECT, allowing("docker", "loopback")).line).toMatch(/^driver docker: .*\(no native\)$/);
  expect(choose({}, allowing("loopback")).line).toMatch(/^driver loopback: .*\(no native; no docker\)$/);
});

it("never replaces the requested driver, or that of an existing cluster", () => {
  expect(choose({ requested: "docker" }, ALL).driver).toBe("docker");
  expect(choose({ existing: "loopback" }, ALL).driver).toBe("loopback");
  expect(() => choose({ requested: "native" }, allowing("docker"))).toThrow("no native");
  expect(() => choose({ existing: "docker" }, allowing("native", "loopback"))).toThrow("no docker");
  expect(() => choose({ existing: "native", requested: "docker" }, ALL)).toThrow("exists with the driver native");
  expect(() => choose({ ...PROJECT, existing: "loopback" }, ALL)).toThrow("the driver loopback runs none");
});

it("omits containers only where no driver runs them", () => {
  const request = { ...PROJECT, mayOmitContainers: true };
  expect(choose(request, allowing("loopback")).omission).toMatch(/--purge.*get native.*get docker/s);
  expect(choose(request, allowing("docker", "loopback")).omission).toBeUndefined();
  expect(() => choose({ ...request, existing: "loopback" }, ALL)).toThrow("the driver loopback runs none");
  expect(() => choose({ ...request, existing: "docker" }, allowing("loopback"))).toThrow("no docker");
  expect(() => choose(request, allowing())).toThrow("needs containers");
});

it.each([
  [PROJECT, allowing("loopback")],
  [{ ...PROJECT, existing: "loopback" as const }, allowing("loopback")],
  [{}, allowing()],
])("names the three ways if no driver can serve %j", (request, probes) => {
  const problems = [expect.objectContaining({ fix: expect.stringMatching(/get native\n.*get docker\n.*--nodes 0/) })];
  expect(() => choose(request, probes)).toThrow(expect.objectContaining({ problems }));
});

it("fails doctor only if no driver runs containers", () => {
  const levels = (probes: DriverProbes): string[] => checkDrivers(probes.native()!, probes).map(({ level }) => level);
  expect(levels(allowing("docker"))).toEqual(["skip", "ok"]);
  expect(levels(allowing("loopback"))).toEqual(["fail", "fail", "ok"]);
});
