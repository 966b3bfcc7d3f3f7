import { Exposition } from "@trireme/telemetry";
import { expect, it } from "vitest";
import { healthSeries } from "./health-series.ts";

it("exports the state and the times of each safeguard", () => {
  const row = { subject: "", state: "Active", since: "" } as const;
  const safeguards = [
    { ...row, id: "prune", type: "Prune", lastSuccessTime: "1970-01-01T00:01:00Z" },
    { ...row, id: "token/ci", type: "Token", expiryTime: "1970-01-01T00:02:00Z" },
  ];
  const out = new Exposition();
  healthSeries(out, [{ metadata: { name: "blog" }, safeguards }]);
  expect(out.text().match(/^tri_safeguard.*/gm)).toEqual([
    'tri_safeguard_state{namespace="blog",id="prune",type="Prune",state="Active"} 1',
    'tri_safeguard_state{namespace="blog",id="token/ci",type="Token",state="Active"} 1',
    'tri_safeguard_last_success_timestamp_seconds{namespace="blog",id="prune",type="Prune"} 60',
    'tri_safeguard_expiry_timestamp_seconds{namespace="blog",id="token/ci",type="Token"} 120',
  ]);
});
