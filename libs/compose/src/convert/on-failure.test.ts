import { type KubeObject, ON_FAILURE, ON_SUCCESS, STOPPED, podTemplateOf } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { projectOf } from "../../testing/project.ts";
import { convert } from "../index.ts";

/** Returns the workload of the service `worker`, in a cluster that has `workloads`. */
function worker(keys: string, workloads: KubeObject[] = []): KubeObject {
  const project = projectOf(`services:\n  worker: {${keys}}`, {});
  return convert(project, { target: "trireme", storage: { claims: [], workloads } }).objects.find(podTemplateOf)!;
}

it.each([
  ["restart: on-failure", "complete", undefined],
  ["restart: 'on-failure:3'", "complete", "3"],
  ["restart: 'on-failure:0'", "complete", undefined],
  ["deploy: {restart_policy: {condition: on-failure, max_attempts: 3}}", "complete", "3"],
  // A new annotation would restart the pods of 0.5.0.
  ["restart: 'on-failure:3', scale: 2", "complete", undefined],
  ["restart: 'on-failure:3', ports: [80]", "stop", undefined],
])("{%s} is a Deployment with on-success %s and on-failure %s", (keys, onSuccess, onFailure) => {
  const workload = worker(`image: app, ${keys}`);
  const { annotations = {} } = podTemplateOf(workload)!.metadata!;
  expect(workload.kind).toBe("Deployment");
  expect([annotations[`${ON_SUCCESS}worker`], annotations[`${ON_FAILURE}worker`]]).toEqual([onSuccess, onFailure]);
});

describe("the Job that 0.5.0 has made of a worker", () => {
  const KEYS = "image: app, command: work, restart: on-failure";
  const job = worker(`${KEYS}, x-trireme: {kind: Job}`);
  const ended = (type: string) => ({ ...job, status: { conditions: [{ type, status: "True" }] } });
  const annotations = { ...job.metadata.annotations, [STOPPED]: "1" };

  it("stays as it is while it runs, and after it has completed", () => {
    expect(worker(KEYS, [job])).toEqual(job);
    expect(worker(KEYS, [ended("Complete")])).toEqual(job);
  });

  it.each([
    ["it has failed", KEYS, ended("Failed")],
    ["it is stopped", KEYS, { ...job, metadata: { ...job.metadata, annotations } }],
    ["its command changes", KEYS.replace("work", "rest"), job],
    ["its image has another digest", KEYS, JSON.parse(JSON.stringify(job).replace('"app"', '"app@sha256:0"'))],
    ["it gets replicas", `${KEYS}, scale: 2`, job],
    ["it had `restart: no`", KEYS, worker("image: app, command: work, restart: no")],
  ])("becomes a Deployment if %s", (_, keys, live) => expect(worker(keys, [live]).kind).toBe("Deployment"));
});
