import { get } from "node:http";

/** Requests a page on a new connection, without a retry. Returns whether it responded with 200 within 3 s. */
export function visit(url: string): Promise<boolean> {
  return new Promise((resolve) => {
    get(url, { agent: false, signal: AbortSignal.timeout(3000) }, (response) => {
      resolve(response.resume().statusCode === 200);
    }).on("error", () => resolve(false));
  });
}

/** Sends ten requests per second, whether or not the earlier ones have a response. */
export function startVisitors(url: string) {
  const visits: Promise<{ sentAt: number; isOk: boolean }>[] = [];
  let lastFailureAt = 0;
  const timer = setInterval(() => {
    const sentAt = Date.now();
    visits.push(
      visit(url).then((isOk) => {
        if (!isOk) lastFailureAt = Date.now();
        return { sentAt, isOk };
      }),
    );
  }, 100);
  return {
    /** Returns the time since the last failure. */
    servedMs: (): number => Date.now() - lastFailureAt,
    /** Returns the number of requests, and the times at which the failed ones were sent. */
    async stop(): Promise<{ sent: number; failedAt: number[] }> {
      clearInterval(timer);
      const failed = (await Promise.all(visits)).filter(({ isOk }) => !isOk);
      return { sent: visits.length, failedAt: failed.map(({ sentAt }) => sentAt) };
    },
    [Symbol.dispose]: () => clearInterval(timer),
  };
}
