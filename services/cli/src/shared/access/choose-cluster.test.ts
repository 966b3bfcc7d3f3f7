import { expect, it } from "vitest";
import { chooseCluster } from "./choose-cluster.ts";

it.each([
  // Columns: local cluster, source and origin of the context, expected choice for ordinary and admin commands.
  ["local", "home", "foreign", "local", "local"],
  ["local", "home", "trireme", "context", "local"],
  ["local", "KUBECONFIG", "trireme", "context", "context"],
  ["local", "KUBECONFIG", "foreign", "context", "error"],
  ["server", "home", "foreign", "server", "server"],
  ["server", "KUBECONFIG", "trireme", "context", "server"],
  [undefined, "home", "trireme", "context", "context"],
  [undefined, "home", "foreign", "context", "error"],
] as const)("own cluster %s, context from %s, %s", (own, source, origin, everyday, administrative) => {
  const context = { name: "prod", isFromEnvironment: source === "KUBECONFIG", isTrireme: origin === "trireme" };
  expect(chooseCluster({ own, context }, false)).toBe(everyday);
  if (administrative === "error") expect(() => chooseCluster({ own, context }, true)).toThrow("--context prod");
  else expect(chooseCluster({ own, context }, true)).toBe(administrative);
});
