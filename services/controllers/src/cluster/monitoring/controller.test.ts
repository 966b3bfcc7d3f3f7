import { NODES } from "@trireme/api";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { MonitoringController } from "./controller.ts";
import { COMPONENTS } from "./decide.ts";

it("enqueues each component once for a burst of new nodes, and not after it has stopped", () => {
  const cluster = new FakeCluster();
  const queued: string[] = [];
  const stop = new MonitoringController(cluster.context).watch((key) => queued.push(key));
  const all = COMPONENTS.map(({ name }) => name);
  const join = (name: string): void => {
    cluster.put(NODES, { metadata: { name } });
    cluster.deliver();
  };
  expect(queued.splice(0)).toEqual(all);
  join("n1");
  cluster.clock.advance(1999);
  join("n2");
  expect(queued).toEqual([]);
  cluster.clock.advance(1);
  expect(queued.splice(0)).toEqual(all);
  join("n3");
  stop();
  cluster.clock.advance(2000);
  expect(queued).toEqual([]);
});
