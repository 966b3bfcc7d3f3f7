import { existsSync } from "node:fs";
import { type Browser, chromium, firefox } from "playwright-core";

export const BROWSERS = ["chromium", "firefox-esr"] as const;

/** Chromium runs as root, so its sandbox is off. The other flags disable its own network requests. */
const FLAGS = [
  "--no-sandbox",
  "--disable-gpu",
  "--disable-quic",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  "--no-first-run",
];

/** Firefox has no one switch for its own requests, so all but those to private addresses go to a closed port. */
const PREFERENCES = {
  "network.proxy.type": 1,
  "network.proxy.socks": "127.0.0.1",
  "network.proxy.socks_port": 1,
  "network.proxy.socks5_remote_dns": true,
  "network.proxy.no_proxies_on": "10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, 198.18.0.0/15",
  "network.proxy.failover_direct": false,
  "network.proxy.allow_bypass": false,
  "network.dns.native_https_query": false,
  "network.trr.mode": 5,
  "network.captive-portal-service.enabled": false,
  "ui.prefersReducedMotion": 1,
};

/**
 * Starts one of Debian's browsers without a display. Playwright drives an unpatched Firefox by WebDriver BiDi. With
 * `alias`, the browser resolves that host name to the address.
 */
export async function launchBrowser(
  name: (typeof BROWSERS)[number] = "chromium",
  alias?: { readonly host: string; readonly address: string },
): Promise<Browser> {
  const executablePath = `/usr/bin/${name}`;
  if (!existsSync(executablePath)) throw new Error(`${executablePath} not found; ./tri test e2e installs it`);
  const rules = alias ? [`--host-resolver-rules=MAP ${alias.host} ${alias.address}`] : [];
  if (name === "chromium") return chromium.launch({ executablePath, args: [...FLAGS, ...rules] });
  const resolution = alias && { "network.dns.forceResolve": alias.address, "network.proxy.no_proxies_on": alias.host };
  const firefoxUserPrefs = { ...PREFERENCES, ...resolution };
  const browser = await firefox.launch({ executablePath, channel: "moz-firefox", firefoxUserPrefs });
  skipMediaEmulation(browser);
  return browser;
}

interface Session {
  send(method: string, params: unknown): Promise<unknown>;
}

/** Playwright sends this command for each new context, and Firefox 153 lacks it. `emulateMedia` still fails. */
function skipMediaEmulation(browser: Browser): void {
  const { _connection: connection } = browser as unknown as {
    _connection: { toImpl(of: Browser): { _browserSession: Session } };
  };
  const { _browserSession: session } = connection.toImpl(browser);
  const send = session.send.bind(session);
  session.send = async (method, params) =>
    method === "emulation.setMediaFeaturesOverride" ? {} : send(method, params);
}
