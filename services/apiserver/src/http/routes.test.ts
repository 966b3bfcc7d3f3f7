import { expect, it } from "vitest";
import { RouteTable, get, post } from "./routes.ts";

it("finds routes by path and method", () => {
  const version = get("/version", "public", () => {});
  const join = post("/join", "public", () => {});
  const status = get("/join", "public", () => {});
  const table = new RouteTable([version, join, status]);
  expect(table.find("GET", "/version")).toBe(version);
  expect(table.find("HEAD", "/version/")).toBe(version);
  expect(table.find("POST", "/join")).toBe(join);
  expect(table.find("GET", "/join")).toBe(status);
  expect([table.find("POST", "/version"), table.hasPath("/version")]).toEqual([undefined, true]);
  expect([table.find("GET", "/versions"), table.hasPath("/versions")]).toEqual([undefined, false]);
});
