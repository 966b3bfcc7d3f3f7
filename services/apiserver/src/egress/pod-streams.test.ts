import { DIRECT_STREAMS } from "@trireme/api";
import { expect, it } from "vitest";
import { PodStreams } from "./pod-streams.ts";

it.each([
  ["attach", { [DIRECT_STREAMS]: "c" }, "the agent is asked"],
  ["attach", {}, "its phase is Succeeded"],
  ["exec", { [DIRECT_STREAMS]: "c" }, "its phase is Succeeded"],
] as const)("an %s to an ended pod with the annotations %j: %s", async (kind, annotations, expected) => {
  const streams = new PodStreams({ of: () => Promise.reject(new Error("the agent is asked")) });
  const pod = {
    metadata: { name: "p", annotations },
    spec: { nodeName: "n", containers: [{ name: "c" }] },
    status: { phase: "Succeeded" },
  };
  const query = new URLSearchParams("stdout=true&command=ls");
  await expect(streams.open(pod, kind, query, [], new AbortController().signal)).rejects.toThrow(expected);
});
