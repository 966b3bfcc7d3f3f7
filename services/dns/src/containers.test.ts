import { ALL_PORTS, POD_ADDRESSES } from "@trireme/contracts";
import { expect, it } from "vitest";
import { buildZone, resolve } from "./zone.ts";

const PORTLESS = { [ALL_PORTS]: "true", [POD_ADDRESSES]: "true" };
/** The cluster IP ends in the position, and the address of a pod in its number. Pods from 20 on are not ready. */
const SERVICES = [
  ["shop", "proxy", { [ALL_PORTS]: "true" }, [10]],
  ["shop", "my-db", PORTLESS, [11]],
  ["shop", "api", PORTLESS, [12, 13]],
  ["shop", "manifest", {}, [14]],
  ["blog", "web", PORTLESS, [15, 16]],
  ["shop", "ended", PORTLESS, [16]],
  ["shop", "lossy", PORTLESS, [17, 20]],
  ["shop", "starting", PORTLESS, [21, 22]],
] as const;

const zone = buildZone(
  "local",
  SERVICES.map(([namespace, name, annotations], i) => ({
    metadata: { namespace, name, annotations },
    spec: { clusterIP: `10.0.0.${i}` },
  })),
  SERVICES.map(([namespace, name, , pods]) => ({
    metadata: { namespace, name, labels: { "kubernetes.io/service-name": name } },
    addressType: "IPv4",
    endpoints: pods.map((n) => ({
      addresses: [`10.0.0.${n}`],
      targetRef: { name: `${name}-x${n}` },
      conditions: { ready: n < 20 },
    })),
  })),
  1,
);

it.each([
  [11, "api.shop.svc.local", [12, 13]],
  [11, "proxy", [0]],
  [10, "api", [2]],
  [10, "tasks.api", [12, 13]],
  [10, "tasks.lossy", [17]],
  [10, "tasks.starting", [21, 22]],
  [10, "api-x13", [13]],
  [10, "shop-api-1", [12]],
  [10, "shop_api_2", [13]],
  [10, "shop-my_db-1", [1]],
  [10, "api.shop_default", [2]],
  [10, "shop-api-3", "notzone"],
  [10, "example.api", "notzone"],
  [14, "api", "notzone"],
  [15, "api", "notzone"],
  [16, "api", "notzone"],
])("pod %i resolves %s to %j", (client, name, expected) => {
  const result = resolve(zone, { name, type: "A" }, `10.0.0.${client}`);
  expect(result).toMatchObject(
    typeof expected === "string" ? { type: expected } : { records: expected.map((n) => ({ data: `10.0.0.${n}` })) },
  );
});

it("resolves the address of a pod to its name", () => {
  const result = resolve(zone, { name: "13.0.0.10.in-addr.arpa", type: "PTR" });
  expect(result).toMatchObject({ records: [{ data: "api-x13.shop.svc.local" }] });
});
