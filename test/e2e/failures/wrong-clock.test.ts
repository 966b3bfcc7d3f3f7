/**
 * Goal: a wrong clock deletes nothing, and schedules resume once it is corrected. Method: a cluster of one host, which
 * boots with its clock 40 days ahead, and whose clock is then stepped back.
 */
import { pollUntil } from "@trireme/base";
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import { afterAll, expect, it } from "vitest";
import { type Any, ownCluster } from "../cluster.ts";

const tri = ownCluster("time");
const DAY_MS = 86_400_000;
const POD = `restartPolicy: Never, containers: [{name: c, image: '${BUSYBOX_IMAGE}', command: ['true']}]`;
const MANIFEST = `
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: user},
  spec: {${POD}, volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: once}, spec: {ttlSecondsAfterFinished: 3600, template: {spec: {${POD}}}}}
---
{apiVersion: batch/v1, kind: CronJob, metadata: {name: tick},
  spec: {schedule: "* * * * *", jobTemplate: {spec: {template: {spec: {${POD}}}}}}}
`;

const get = async (what: string): Promise<Any> => JSON.parse(await tri(`get ${what} -o json`));

/** Errors are retried, since the API is unavailable while the host restarts. */
const until = (message: string, check: () => Promise<boolean>): Promise<boolean> =>
  pollUntil(check, { message, intervalMs: 3000, timeoutMs: 240_000, retryIf: () => true });

/** Waits until the CronJob has started a run that is due after this call, by a clock with this offset. */
async function nextRun(offsetMs: number): Promise<void> {
  const minute = Math.floor((Date.now() + offsetMs) / 60_000);
  const isNew = ({ metadata, status }: Any): boolean => {
    const minutes = Number(metadata.name.slice("tick-".length)) - minute;
    return minutes > 0 && minutes < 60 && status.succeeded === 1;
  };
  await until("the CronJob did not run", async () => (await get("jobs")).items.some(isNew));
}

afterAll(() => tri("down --purge"));

it("keeps a deleted volume and a finished Job, and resumes a CronJob", { timeout: 900_000 }, async () => {
  await tri("up --small");
  await tri("apply -f -", MANIFEST);
  await until("the pod did not end", async () => (await get("pod user")).status.phase === "Succeeded");
  await tri("delete pod user");
  await tri("delete pvc data");
  await until("the Job did not end", async () => (await get("job once")).status.succeeded === 1);

  await tri("host kill server1");
  await tri("host skew server1 40d");
  await tri("host start server1");
  await nextRun(40 * DAY_MS);
  await tri("host heal server1");
  await nextRun(0);

  expect((await get("pv")).items).toMatchObject([{ status: { phase: "Released" } }]);
  expect((await get("job once")).status.succeeded).toBe(1);
});
