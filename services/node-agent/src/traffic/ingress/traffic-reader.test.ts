import { ManualClock } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import { WORKER } from "./counters.ts";
import { LOGGED_AT, type LoggedRequest } from "./request-lines.ts";
import type { RequestLog } from "./request-log.ts";
import { TrafficReader } from "./traffic-reader.ts";

it("logs a line that haproxy writes late, or with an earlier time than the line before", async () => {
  const lineOf = (micros: number, path: string) => `${micros} n:web 500 -- 9 9 - GET ${btoa(path)}\n`;
  const now = 1_800_000_000_000_000;
  let ring = "";
  let announced = 0;
  const source = {
    oldWorkers: async () => [],
    openRequests: async () => new Map<string, number>(),
    requests: async () => `${ring}\n`,
    variables: async () =>
      new Map([
        [WORKER, [1]],
        [LOGGED_AT, [announced]],
      ]),
  };
  const paths: string[] = [];
  const log = { follow() {}, add: (logged: LoggedRequest[]) => paths.push(...logged.map(({ path }) => path)) };
  const logging = new TrafficReader(source, new ManualClock(0), silentLogger, log as unknown as RequestLog);
  const readAfter = (micros: number, written: string): Promise<void> => {
    announced = micros;
    ring += written;
    return logging.read();
  };
  await readAfter(now, "");
  await readAfter(now, lineOf(now, "/late"));
  await readAfter(now - 5, lineOf(now - 5, "/earlier"));
  await readAfter(now - 5, "");
  ring = "";
  await readAfter(now + 5, lineOf(now + 5, "/overwritten"));
  expect(paths).toEqual(["/late", "/earlier", "/overwritten"]);
});
