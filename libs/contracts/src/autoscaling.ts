/** The metrics that autoscalers can use without an adapter. */

/** An Object metric of a Service: the requests that arrive each second. */
export const REQUESTS_PER_SECOND = "requests-per-second";
/** An Object metric of a Service: the requests that wait or are in progress. */
export const CONCURRENT_REQUESTS = "concurrent-requests";
/** An Object metric of the scaled workload: the waiting jobs, as the backlog command of its pods prints them. */
export const BACKLOG = "backlog";
