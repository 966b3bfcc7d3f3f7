/** The child's end of `job-process.ts`. */

export type Ask = (question: unknown) => Promise<unknown>;
export type FromJob = { readonly result: unknown } | { readonly id: number; readonly question: unknown };
type ToJob = { readonly job: unknown } | { readonly id: number; readonly response: unknown };

/** Responds to each job with the result of `run`. If that throws, the process exits. */
export function serveJobs(run: (job: never, ask: Ask) => unknown): void {
  const waiting = new Map<number, (response: unknown) => void>();
  const send = (message: FromJob): void => void process.send!(message);
  let lastId = 0;
  const serve = async (job: unknown): Promise<void> => {
    let hasEnded = false;
    const ask: Ask = (question) =>
      new Promise((resolve) => {
        // The server would answer with the rights of the next job's user.
        if (hasEnded) return;
        waiting.set(++lastId, resolve);
        send({ id: lastId, question });
      });
    const result = await run(job as never, ask);
    hasEnded = true;
    waiting.clear();
    send({ result });
  };
  process.on("message", (message: ToJob) => {
    if ("job" in message) return void serve(message.job);
    waiting.get(message.id)?.(message.response);
    waiting.delete(message.id);
  });
}
