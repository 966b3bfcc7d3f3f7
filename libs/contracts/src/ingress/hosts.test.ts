import type { Ingress } from "@trireme/api";
import { expect, it } from "vitest";
import { HostOwners } from "./hosts.ts";

it("a rule for all hosts keeps the names without a dot, by which containers reach a replaced proxy", () => {
  const owners = new HostOwners([{ metadata: { name: "all", namespace: "shop" }, spec: { rules: [{}] } } as Ingress]);
  expect(owners.others("tenant", "traefik")).toEqual(["shop"]);
  expect(owners.others("shop", "traefik")).toEqual([]);
  expect(owners.others("tenant", "blog.example")).toEqual([]);
});
