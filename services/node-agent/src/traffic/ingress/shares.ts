/** Divides haproxy's connections and stick tables among namespaces and clients. */

/** The connections of a haproxy process. */
export interface Pool {
  readonly capacity: number;
  /** The frontends that take connections from it. */
  readonly frontends: readonly string[];
}

/** Renders a condition that always holds, and stores the number of used connections in `sess.connections`. */
function countConnections({ frontends }: Pool): string {
  const counts = frontends.map((name, index) => `fe_conn(${name})${index === 0 ? "" : ",add(sess.connections)"}`);
  return counts.map((count) => `{ ${count},set-var(sess.connections) -m found }`).join(" ");
}

/**
 * Renders rules that track `namespace`, a sample expression, in `counter`, and apply `rejection` if it has more
 * connections than the pool has free. It thus gets at most half of what the others leave, and idle ones reserve none.
 */
export function shareRules(namespace: string, table: string, pool: Pool, rejection: string, counter = 1): string[] {
  const own = `sc_conn_cur(${counter})`;
  const exceedsFree = `${countConnections(pool)} { ${own},add(sess.connections) gt ${pool.capacity} }`;
  return [
    `track-sc${counter} ${namespace} table ${table}`,
    // The first term limits the streams of HTTP/2, which share a connection of the frontend.
    `${rejection} if { ${own} gt ${pool.capacity / 2} } || ${exceedsFree}`,
  ];
}

/** The rejection of an HTTP request. */
export const BUSY =
  'return status 503 content-type text/plain string "too many requests for this namespace" hdr connection close';

/** Below this part of the capacity, addresses have no limit, since many users can share one. */
const NEARLY_FULL = 0.85;

/**
 * Renders rules that track the client's address, or its IPv6 /64, in counter 0. A nearly full pool closes the new
 * connections of an address that has more than are free. The rules apply only to connections that meet `condition`.
 */
export function addressShareRules(table: string, pool: Pool, condition: string): string[] {
  const { capacity } = pool;
  const threshold = Math.floor(capacity * NEARLY_FULL);
  const isNearlyFull = `${countConnections(pool)} { var(sess.connections) -m int gt ${threshold} }`;
  return [
    `track-sc0 src,ipmask(32,64) table ${table} if ${condition}`,
    `reject if ${isNearlyFull} { sc_conn_cur(0),add(sess.connections) gt ${capacity} }`,
  ].map((rule) => `tcp-request connection ${rule}`);
}

/** Renders the stick tables `NAME.NAMESPACE`, which have `size` entries in total. */
export function dividedTables(name: string, namespaces: readonly string[], size: number, options: string): string[] {
  const distinct = [...new Set(namespaces)];
  return distinct.flatMap((namespace) => [
    `backend ${name}.${namespace}`,
    `  stick-table size ${Math.ceil(size / distinct.length)} ${options}`,
  ]);
}
