/** Divides haproxy's connections and stick tables among namespaces and clients. */

/**
 * Renders rules that track `namespace`, a sample expression, in counter 1, and apply `rejection` if it has more
 * connections than the frontend has free. It thus gets at most half of what the others leave, and idle ones reserve none.
 */
export function shareRules(namespace: string, table: string, capacity: number, rejection: string): string[] {
  return [
    `track-sc1 ${namespace} table ${table}`,
    "set-var(sess.connections) fe_conn",
    // The first term limits the streams of HTTP/2, which share a connection of the frontend.
    `${rejection} if { sc_conn_cur(1) gt ${capacity / 2} } || { sc_conn_cur(1),add(sess.connections) gt ${capacity} }`,
  ];
}

/** Below this part of the capacity, addresses have no limit, since many users can share one. */
const NEARLY_FULL = 0.85;

/**
 * Renders rules that track the client's address, or its IPv6 /64, in counter 0. A nearly full frontend closes the new
 * connections of an address that has more than are free. The rules apply only to connections that meet `condition`.
 */
export function addressShareRules(table: string, capacity: number, condition: string): string[] {
  const isNearlyFull = `{ fe_conn,set-var(sess.connections) -m int gt ${Math.floor(capacity * NEARLY_FULL)} }`;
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
