/**
 * The settings of reverse proxies that do not stop a conversion. Any other setting may restrict access. A setting is
 * listed only if it is translated, or if no visitor gains access without it.
 *
 * In a pattern, `*` stands for any text without a dot, `{a,b}` for a choice, and a final `.**` for any keys below.
 */
import type { Value } from "../../value.ts";

/** Returns whether a setting is known. */
type Known = (key: string, text?: string) => boolean;

function known(...patterns: string[]): Known {
  const expressionOf = (parts: readonly string[]): string =>
    parts.join("\\.").replaceAll(/\\\.\*\*|[*{},]/g, (token) => WILDCARDS[token]!);
  const union = (all: readonly string[][]): RegExp => new RegExp(`^(?:${all.map(expressionOf).join("|")})$`);
  const paths = patterns.map((pattern) => pattern.split("."));
  const settings = union(paths);
  // A section such as `providers.docker` may be empty, or be turned on or off as a whole.
  const sections = union(paths.flatMap((parts) => parts.map((_, index) => parts.slice(0, index + 1))));
  return (key, text) => {
    const plain = key.replaceAll(/\[\d+\]/g, "");
    return settings.test(plain) || (text !== undefined && /^(?:true|false|)$/i.test(text) && sections.test(plain));
  };
}

const WILDCARDS: Readonly<Record<string, string>> = {
  "\\.**": "(?:\\..*)?",
  "*": "[^.]*",
  "{": "(?:",
  ",": "|",
  "}": ")",
};

/** Fails for a setting that is neither translated nor harmless. */
export function failUnknown(at: Value, setting: string): never {
  return at.fail(
    `${setting} may restrict access, and the cluster's ingress proxy cannot apply it`,
    "remove it; if it protects a site, first give that site a password or an allow list",
  );
}

/** Fails for the first of `entries` that is not known. `describe` names a setting by its key. */
export function checkKnown(
  entries: Iterable<readonly [string, Value]>,
  isKnown: Known,
  describe: (key: string) => string,
): void {
  for (const [key, at] of entries) if (!isKnown(key, at.text.trim())) failUnknown(at, describe(key));
}

export const TRAEFIK_OPTIONS = known(
  // Translated.
  "configfile",
  "entrypoints.*.{address,asdefault}",
  "entrypoints.*.http.middlewares",
  "entrypoints.*.http.redirections.entrypoint.{to,scheme,permanent,priority}",
  "entrypoints.*.http.tls.{options,certresolver}",
  "providers.{docker,swarm}.{exposedbydefault,constraints,defaultrule}",
  "providers.file.{filename,directory}",
  // Harmless. A plugin has an effect only as a middleware or a provider.
  "{log,accesslog,metrics,tracing,ping,api,global,pilot,hostresolver,ocsp,serverstransport,tcpserverstransport}.**",
  "certificatesresolvers.*.acme.**",
  "core.defaultrulesyntax",
  "experimental.{plugins,localplugins,abortonpluginfailure,http3,fastproxy,otlplogs}.**",
  "entrypoints.*.{transport,forwardedheaders,http2,http3,udp,observability,reuseport,allowacmebypass}.**",
  "entrypoints.*.http.{encodequerysemicolons,encodedcharacters,maxheaderbytes,sanitizepath}.**",
  "entrypoints.*.http.underscoreheadersstrategy",
  "entrypoints.*.http.tls.domains.**",
  "providers.providersthrottleduration",
  "providers.{docker,swarm}.{endpoint,username,password,tls,httpclienttimeout,network,usebindportip}.**",
  "providers.{docker,swarm}.{watch,allowemptyservices,swarmmode,swarmmoderefreshseconds,refreshseconds}",
  "providers.file.{watch,debugloggeneratedtemplate}",
);

/** The keys of the provider `file`. Routers, middlewares, services and `clientAuth` are checked where they are used. */
export const TRAEFIK_FILE = known(
  "{http,tcp,udp}.{routers,middlewares,services,serverstransports}.**",
  "tls.{certificates,stores}.**",
  "tls.options.*.{clientauth,minversion,maxversion,ciphersuites,preferserverciphersuites,curvepreferences}.**",
  "tls.options.*.{snistrict,alpnprotocols,disablesessiontickets}",
);

/** The labels below `traefik`. Middlewares, and the kinds of services, are checked where they are used. */
export const TRAEFIK_LABELS = known(
  // Translated.
  "enable",
  "http.middlewares.**",
  "http.routers.*.{rule,entrypoints,middlewares,service,priority}",
  "http.routers.*.tls.{options,certresolver}",
  "http.services.*.loadbalancer.server.{port,scheme,url}",
  "http.services.*.loadbalancer.{passhostheader,sticky}.**",
  // Harmless. TCP and UDP are not served.
  "{tcp,udp}.**",
  "{docker,swarm}.{network,lbswarm,allownonrunning}",
  "tls.stores.**",
  "http.routers.*.{rulesyntax,observability}.**",
  "http.routers.*.tls.domains.**",
  "http.services.*.loadbalancer.{healthcheck,passivehealthcheck,responseforwarding,serverstransport,strategy}.**",
  "http.services.*.loadbalancer.server.weight",
  // The labels for constraints, and those of Traefik 1 that only route.
  "{constraint-label,tags,port,protocol,backend}",
  "frontend.{rule,entrypoints,priority,passhostheader}",
);

/** The options of the middlewares that are translated, after their type. */
export const TRAEFIK_MIDDLEWARES = known(
  "chain.middlewares",
  "basicauth.{users,usersfile,realm,removeheader,headerfield}",
  "{ipallowlist,ipwhitelist}.{sourcerange,rejectstatuscode}",
  "{ipallowlist,ipwhitelist}.ipstrategy.depth",
  "redirectscheme.{scheme,port,permanent}",
  "redirectregex.{regex,replacement,permanent}",
  "stripprefix.{prefixes,forceslash}",
  "addprefix.prefix",
  "replacepath.path",
  "{compress,buffering,contenttype}.**",
  "headers.{customrequestheaders,customresponseheaders}.**",
  "headers.{accesscontrol*,addvaryheader,sts*,forcestsheader,ssl*,hostsproxyheaders,isdevelopment,publickey}.**",
  "headers.{framedeny,customframeoptionsvalue,contenttypenosniff,browserxssfilter,custombrowserxssvalue}",
  "headers.{contentsecuritypolicy,contentsecuritypolicyreportonly,referrerpolicy,featurepolicy,permissionspolicy}",
);

/** The types of middlewares that are reported as ignored. */
export const TRAEFIK_IGNORED_MIDDLEWARES = known("{circuitbreaker,errors,grpcweb,inflightreq,ratelimit,retry}");

/** The flags of caddy-docker-proxy, and its variables after `CADDY_DOCKER_`, in lower case and with hyphens. */
export const CADDY_FLAGS = known(
  "{ingress-networks,controller-network,mode,envfile,no-scope,process-caddyfile,proxy-service-tasks}",
  "{polling-interval,event-throttle-interval,scan-stopped-containers,log-level,log-format}",
  "{docker-,}{sockets,certs-path,apis-version}",
);

export const CADDY_GLOBAL_OPTIONS = known(
  "{debug,log,metrics,admin,storage,persist_config,grace_period,shutdown_delay}.**",
  "{email,acme_*,cert_issuer,key_type,local_certs,skip_install_trust,auto_https,ocsp_stapling,default_sni}.**",
  "servers",
  "servers.{name,metrics,protocols,timeouts,max_header_size,trusted_proxies*,client_ip_headers}.**",
);

/** The directives that are reported as ignored. */
export const CADDY_IGNORED = known("{log,log_skip,request_body,handle_errors,tracing,metrics,push,rate_limit}");

export const CADDY_TLS = known(
  "{protocols,ciphers,curves,alpn,key_type,issuer,ca,ca_root,eab,on_demand,dns,dns_*,propagation_*,resolvers}",
);

export const CADDY_UPSTREAM_OPTIONS = known(
  "{transport,flush_interval,lb_*,health_*,fail_duration,max_fails,unhealthy_*,stream_*,*_buffers}",
  "{trusted_proxies,header_down}",
);

/** The request headers that the ingress proxy sets or passes on itself, in lower case. */
export const FORWARDED_HEADERS = known(
  "{host,upgrade,connection,proxy,x-real-ip,x-original-uri,x-forwarded-{for,host,port,proto,ssl}}",
);

/** The variables of nginx-proxy itself. */
export const NGINX_VARIABLES = known(
  // Translated.
  "{HTTPS_METHOD,HSTS}",
  // Harmless.
  "{TZ,DEBUG*,LOG_*,DISABLE_ACCESS_LOGS,DOCKER_*,RESOLVERS,SHA1_UPSTREAM_NAME,PREFER_IPV6_NETWORK}",
  "{DEFAULT_HOST,DEFAULT_ROOT,DEFAULT_EMAIL,NON_GET_REDIRECT,TRUST_DOWNSTREAM_PROXY,TRUST_DEFAULT_CERT}",
  "{ENABLE_IPV6,ENABLE_HTTP2,ENABLE_HTTP3,ENABLE_HTTP_ON_MISSING_CERT}",
  "{SSL_POLICY,DHPARAM_*,ACME_HTTP_CHALLENGE_LOCATION}",
);

/** The labels of a service after `com.github.nginx-proxy.nginx-proxy.`. */
export const NGINX_LABELS = known(
  "{keepalive,loadbalance,non-get-redirect,trust-default-cert,debug-endpoint}",
  "{http2,http3}.enable",
);

/** The directives in nginx's files that are reported as ignored. */
export const NGINX_DIRECTIVES = known(
  "{access_log,error_log,log_format,server_tokens,charset,add_header,expires,gzip,gzip_*,sendfile,tcp_*}",
  "{*_timeout,client_max_body_size,*_buffers,*_buffer_size,*_buffers_size,*_buffering,*_hash_*_size}",
  "{proxy_http_version,proxy_redirect,proxy_max_temp_file_size,keepalive_requests,underscores_in_headers}",
  "{ssl_protocols,ssl_ciphers,ssl_prefer_server_ciphers,ssl_session_*,ssl_stapling*}",
);
