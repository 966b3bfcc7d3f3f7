/** Renders external authentication for haproxy: a Service receives each request's headers and allows or denies it. */
import type { IngressOptions, UrlVariable } from "@trireme/contracts";
import { SCHEME } from "./client.ts";

export const AUTH_FILE = "auth.lua";

/** Maximum number of cookies that are passed from the Service to the client. Large sessions are split into several. */
const MAX_COOKIES = 4;

/**
 * Sends the request's headers to an endpoint of a backend and sets `txn.auth_status`. The variable stays unset after any
 * failure. The response is read up to a fixed size, because a tenant controls the Service.
 */
export const AUTH_SCRIPT = String.raw`
local MAX_RESPONSE, MAX_HEADERS, TIMEOUT_SECONDS, ATTEMPTS = 32768, 100, 15, 3
local OMITTED = {}
for name in ("connection content-length expect keep-alive te transfer-encoding upgrade"):gmatch("%S+") do OMITTED[name] = true end

local function exchange(backend, slots, request)
  local servers, first, attempts = core.backends[backend].servers, math.random(slots), 0
  for step = 1, slots do
    local server = servers["s" .. (first + step) % slots + 1]
    if server:get_stats().status == "no check" then
      local socket = core.tcp()
      socket:settimeout(TIMEOUT_SECONDS)
      local response = socket:connect(server:get_addr()) and socket:send(request) and socket:receive(MAX_RESPONSE)
      socket:close()
      attempts = attempts + 1
      if response or attempts == ATTEMPTS then return response end
    end
  end
end

core.register_action("authorize", { "http-req" }, function(txn, backend, slots, method, host, path, copied)
  local headers, uri = txn.http:req_get_headers(), txn.sf:pathq()
  local own = {
    ["host"] = host,
    ["x-original-url"] = txn:get_var("txn.scheme") .. "://" .. txn.sf:req_fhdr("host") .. uri,
    ["x-original-uri"] = uri,
    ["x-original-method"] = txn.sf:method(),
    ["x-forwarded-uri"] = uri,
    ["x-forwarded-method"] = txn.sf:method(),
    ["x-auth-request-redirect"] = uri,
  }
  local lines = { method .. " " .. path .. " HTTP/1.1", "connection: close", "content-length: 0" }
  for name, value in pairs(own) do lines[#lines + 1] = name .. ": " .. value end
  for name, values in pairs(headers) do
    if not OMITTED[name] and not own[(name:gsub("%W", "-"))] then
      for index = 0, #values do lines[#lines + 1] = name .. ": " .. values[index] end
    end
  end
  local response = exchange(backend, tonumber(slots), table.concat(lines, "\r\n") .. "\r\n\r\n") or ""
  local status, last = response:match("^HTTP/1%.[01] (%d%d%d)[ \r]"), response:find("\r\n\r\n", 1, true)
  if not status or not last then return end

  local wanted, count, cookies = {}, 0, 0
  for name in copied:gmatch("[^,]+") do wanted[name] = true end
  for name in pairs(headers) do
    if wanted[(name:gsub("_", "-"))] then txn.http:req_del_header(name) end
  end
  for line in response:sub(1, last):gmatch("[^\r\n]+") do
    count = count + 1
    if count > MAX_HEADERS then return end
    local name, value = line:match("^([%w_-]+):[ \t]*(.*)$")
    if name and not value:find("%c") then
      name = name:lower()
      if wanted[(name:gsub("_", "-"))] then txn.http:req_add_header(name, value) end
      if name == "www-authenticate" then txn:set_var("txn.auth_challenge", value) end
      if name == "set-cookie" and cookies < ${MAX_COOKIES} then
        txn:set_var("txn.auth_cookie" .. cookies, value)
        cookies = cookies + 1
      end
    end
  end
  txn:set_var("txn.auth_status", tonumber(status))
end, 6)
`;

const VARIABLES: Readonly<Record<UrlVariable, string>> = {
  scheme: SCHEME,
  pass_access_scheme: SCHEME,
  host: "var(txn.host)",
  http_host: "req.hdr(host)",
  best_http_host: "req.hdr(host)",
  request_method: "method",
  request_uri: "pathq",
  escaped_request_uri: "pathq,url_enc",
};

/** Renders the rules of a backend. `target` is the backend of the Service, which has `slots` servers. */
export function externalAuthentication(options: IngressOptions, target: string, slots: number): string[] {
  const { authHeaders = [], authMethod = "GET", authUrl } = options;
  const copied = authHeaders.map((name) => name.toLowerCase().replaceAll("_", "-")).join();
  const has = (status: string): string => `{ var(txn.auth_status) -m int ${status} }`;
  const passOn = (header: string, variable: string): string =>
    `  http-after-response add-header ${header} %[var(${variable})] if { var(${variable}) -m found }`;
  const signIn = signInLocation(options);
  return [
    // Without a host, the Service would take the start of the path for it.
    "  http-request deny status 400 unless { req.fhdr(host) -m reg ^[^:] }",
    `  http-request lua.authorize ${target} ${slots} ${authMethod} ${authUrl!.host} '${authUrl!.path}' ,${copied}`,
    ...(signIn === undefined ? [] : [`  http-request redirect location '${signIn}' code 302 if ${has("401")}`]),
    ...["401", "403"].map((status) => `  http-request return status ${status} if ${has(status)}`),
    `  http-request return status 500 content-type text/plain string "authentication failed" unless ${has("200:299")}`,
    `${passOn("WWW-Authenticate", "txn.auth_challenge")} ${has("401")}`,
    ...Array.from({ length: MAX_COOKIES }, (_, index) => passOn("Set-Cookie", `txn.auth_cookie${index}`)),
  ];
}

/** Returns the sign-in URL in haproxy's log format. It gets the request's URL as a parameter, unless it has that. */
function signInLocation({ signInParameter, signInUrl: url }: IngressOptions): string | undefined {
  if (url === undefined) return undefined;
  const key = signInParameter ?? "rd";
  const hasParameter = ["?", "&"].some((mark) => url.includes(`${mark}${key}=`));
  const parameter = `${url.includes("?") ? "&" : "?"}${key}=$scheme://$http_host$escaped_request_uri`;
  return (hasParameter ? url : url + parameter)
    .replaceAll("%", "%%")
    .replaceAll(/\$(\w+)/g, (_, name: UrlVariable) => `%[${VARIABLES[name]}]`);
}
