import { toBase64 } from "@trireme/api";
import { UI_PATH } from "@trireme/contracts";

const TOKEN = "trireme.token";

/** A cookie would also be sent to the other ports of this host, on which pods listen. Storage belongs to one port. */
export const token = (): string | undefined => localStorage.getItem(TOKEN) ?? undefined;

/** Stores a token and loads a page of the interface. The load drops everything that was read with another token. */
export function logIn(value: string, path = "/"): void {
  localStorage.setItem(TOKEN, value);
  location.replace(`${UI_PATH}${path.startsWith("/") ? path : "/"}`);
}

/** Removes the token. After an expiry, the next login returns to the present page. */
export function logOut(reason?: "expired"): void {
  localStorage.removeItem(TOKEN);
  const query = reason && new URLSearchParams({ reason, next: location.pathname.slice(UI_PATH.length) });
  location.replace(`${UI_PATH}/login${query ? `?${query}` : ""}`);
}

// Another tab has logged in or out.
addEventListener("storage", ({ key }) => key === TOKEN && location.reload());

export function base64Url(bytes: Uint8Array): string {
  return toBase64(bytes).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

/** Opens a WebSocket. Browsers cannot set headers on it, so the token is a protocol, as in Kubernetes. */
export function openSocket(path: string, protocol: string): WebSocket {
  const encoded = base64Url(new TextEncoder().encode(token()));
  return new WebSocket(`wss://${location.host}${path}`, [protocol, `base64url.bearer.authorization.k8s.io.${encoded}`]);
}
