type Environment = Record<string, string | undefined>;

/** Adds the scheme that curl and Go assume for a proxy without one. Node would reject or ignore it. */
export function proxyVariables(env: Environment): Environment {
  const completed = { ...env };
  for (const name of ["http_proxy", "https_proxy"]) {
    const proxy = env[name] || env[name.toUpperCase()];
    if (proxy && !proxy.includes("://")) completed[name] = `http://${proxy}`;
  }
  return completed;
}

/** Returns only the variables that select an HTTP proxy, for a program that gets no others. */
export function onlyProxyVariables(env: Environment): Environment {
  return Object.fromEntries(Object.entries(env).filter(([name]) => /^(?:https?|no)_proxy$/i.test(name)));
}
