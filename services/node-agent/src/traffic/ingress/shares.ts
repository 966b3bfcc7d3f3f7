/** Divides haproxy's connections and stick tables among namespaces. */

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

/** Renders the stick tables `NAME.NAMESPACE`, which have `size` entries in total. */
export function dividedTables(name: string, namespaces: readonly string[], size: number, options: string): string[] {
  const distinct = [...new Set(namespaces)];
  return distinct.flatMap((namespace) => [
    `backend ${name}.${namespace}`,
    `  stick-table size ${Math.ceil(size / distinct.length)} ${options}`,
  ]);
}
