/**
 * Goal: CronJobs work as in Kubernetes. Method: schedules with intervals of seconds, and a last schedule time that is
 * hours in the past, so that no test waits for a full minute.
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Any, applyText, ensureCluster, freshNamespace, getJson, kubectl, tryKubectl } from "../cluster.ts";
import { expectThat, eventually } from "../process.ts";

const NS = "crons";
const IMAGE = "trireme.local/hello:1";

const jobsOf = async (cron: string): Promise<Any[]> =>
  (await getJson("jobs", "-n", NS)).items.filter((job: Any) => job.metadata.ownerReferences?.[0]?.name === cron);
const eventsOf = async (cron: string): Promise<string[]> =>
  (await getJson("events", "-n", NS, "--field-selector", `involvedObject.name=${cron}`)).items.map(
    (event: Any) => `${event.reason}: ${event.message}`,
  );

describe("a CronJob", () => {
  beforeAll(async () => {
    await ensureCluster();
    await freshNamespace(NS);
    await kubectl(
      "create",
      "cronjob",
      "tick",
      "-n",
      NS,
      `--image=${IMAGE}`,
      "--schedule=@every 5s",
      "--",
      "busybox",
      "true",
    );
  });
  afterAll(async () => {
    const gone = await tryKubectl(["delete", "namespace", NS, "--ignore-not-found", "--timeout=60s"]);
    expect(gone.code).toBe(0);
  });

  it("starts once after several missed starts, in its time zone", async () => {
    await applyText(`
apiVersion: batch/v1
kind: CronJob
metadata: { name: late, namespace: ${NS} }
spec:
  schedule: "* * * * *"
  timeZone: Europe/Vienna
  suspend: true
  # The next minute may begin during the test.
  concurrencyPolicy: Forbid
  jobTemplate:
    metadata: { labels: { made-by: late } }
    spec:
      template:
        spec:
          restartPolicy: Never
          terminationGracePeriodSeconds: 0
          containers: [{ name: c, image: "${IMAGE}", command: [busybox, sleep, "300"] }]
`);
    const last = new Date(Date.now() - 3 * 3_600_000).toISOString().replace(/\.\d+Z/, "Z");
    const status = JSON.stringify({ status: { lastScheduleTime: last } });
    await kubectl("patch", "cronjob", "late", "-n", NS, "--subresource=status", "--type=merge", "-p", status);
    expect(await kubectl("get", "cj", "late", "-n", NS)).toMatch(
      /NAME +SCHEDULE +TIMEZONE +SUSPEND +ACTIVE +LAST SCHEDULE +AGE\nlate +\* \* \* \* \* +Europe\/Vienna +True +0 +3h/,
    );
    const resumedAt = Date.now();
    await kubectl("patch", "cronjob", "late", "-n", NS, "--type=merge", "-p", '{"spec":{"suspend":false}}');
    await eventually("the Job exists", async () => expectThat((await jobsOf("late")).length > 0, "no Job"));
    await kubectl("patch", "cronjob", "late", "-n", NS, "--type=merge", "-p", '{"spec":{"suspend":true}}');
    const [job] = await jobsOf("late");
    const scheduled = Number(/^late-(\d+)$/.exec(job.metadata.name)![1]) * 60_000;
    expect(scheduled).toBeGreaterThan(resumedAt - 60_000);
    expect(scheduled).toBeLessThanOrEqual(Date.now());
    expect(job.metadata.labels).toMatchObject({ "made-by": "late" });
    const timestamp = job.metadata.annotations["batch.kubernetes.io/cronjob-scheduled-timestamp"];
    expect(timestamp).toMatch(/:00\+0[12]:00$/);
    expect(Date.parse(timestamp)).toBe(scheduled);
    await eventually("the event exists", async () => {
      const { status: current } = await getJson("cronjob", "late", "-n", NS);
      expect(current.active).toMatchObject([{ kind: "Job", uid: job.metadata.uid }]);
      expect(Date.parse(current.lastScheduleTime)).toBe(scheduled);
      const events = await eventsOf("late");
      expect(events).toContainEqual(expect.stringMatching(/^TooManyMissedTimes: too many missed start times/));
      expect(events).toContain(`SuccessfulCreate: Created job ${job.metadata.name}`);
    });
  });

  it("creates Jobs that complete, and records the time", async () => {
    await eventually("its Job has succeeded", async () => {
      expectThat((await getJson("cronjob", "tick", "-n", NS)).status.lastSuccessfulTime !== undefined, "not yet");
    });
    const [job] = await jobsOf("tick");
    expect(job.metadata.name).toMatch(/^tick-\d+$/);
    await eventually("the event exists", async () => {
      expect(await eventsOf("tick")).toContain(
        `SawCompletedJob: Saw completed job: ${job.metadata.name}, condition: Complete`,
      );
    });
    expect(await kubectl("describe", "cronjob", "tick", "-n", NS)).toMatch(
      /Schedule: +@every 5s[^]*Concurrency Policy: +Allow/,
    );
  });

  it("is a template for manual Jobs, which are deleted with it", async () => {
    await kubectl("patch", "cronjob", "tick", "-n", NS, "--type=merge", "-p", '{"spec":{"suspend":true}}');
    await kubectl("create", "job", "-n", NS, "by-hand", "--from=cronjob/tick");
    await kubectl("wait", "--for=condition=complete", "job/by-hand", "-n", NS, "--timeout=90s");
    expect((await getJson("job", "by-hand", "-n", NS)).metadata.annotations).toMatchObject({
      "cronjob.kubernetes.io/instantiate": "manual",
    });
    await kubectl("delete", "cronjob", "tick", "late", "-n", NS);
    await eventually("their Jobs and pods go with them", async () => {
      const { items } = await getJson("jobs,pods", "-n", NS);
      expectThat(items.length === 0, items.map((one: Any) => one.metadata.name).join());
    });
  });

  it("is rejected with an invalid schedule or time zone", async () => {
    const make = (name: string, schedule: string) =>
      tryKubectl(["create", "cronjob", name, "-n", NS, `--image=${IMAGE}`, `--schedule=${schedule}`]);
    expect((await make("bad", "61 * * * *")).stderr).toContain(
      'spec.schedule: Invalid value: "61 * * * *": end of range (61) above maximum (59): 61',
    );
    expect((await make("bad", "TZ=UTC 0 0 * * *")).stderr).toContain(
      "cannot use TZ or CRON_TZ in schedule, use timeZone field instead",
    );
  });
});
