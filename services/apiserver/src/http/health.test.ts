import { expect, it, vi } from "vitest";
import type { Exchange } from "./exchange.ts";
import { healthRoutes } from "./health.ts";
import { RouteTable } from "./routes.ts";

const authorize = (): void => undefined;
const routes = new RouteTable(healthRoutes(authorize, { problems: () => ["store: no response"] }));

it.each([
  ["/livez/ping", 200],
  ["/healthz/ping", 200],
  ["/readyz/shutdown", 200],
  ["/readyz/informer-sync", 200],
  ["/readyz/store", 500],
  ["/readyz/etcd", 500],
  ["/livez/etcd", 500],
])("%s requires authorization and returns %i while the store is unavailable", async (path, status) => {
  const route = routes.find("GET", path);
  expect(route?.authorize).toBe(authorize);
  const response = { statusCode: 0, setHeader: vi.fn(), end: vi.fn() };
  await route?.handle({ caller: {}, response } as unknown as Exchange);
  expect(response.statusCode).toBe(status);
});
