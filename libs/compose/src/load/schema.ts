/** The keys of the Compose Specification, each with its default conversion result. */
import { resolvePath } from "../files.ts";
import type { Value } from "../value.ts";
import type { Shape } from "./shape.ts";
import { type Expand, asField, asHosts, asList, asMount, asNames, asPairs, asPorts, asTest } from "./short-syntax.ts";

type Fields = Readonly<Record<string, Shape>>;

const text: Shape = { types: ["scalar"] };
const object = (fields: Fields): Shape => ({ types: ["mapping"], fields });
const mapOf = (each: Shape): Shape => ({ types: ["mapping"], each });
const listOf = (each: Shape, identity = (item: Value): unknown => item): Shape => ({ types: ["list"], each, identity });
const short = (expand: Expand, shape: Shape): Shape => ({ ...shape, expand });
const texts = short(
  asList,
  listOf(text, (item) => item.text),
);
const pairs = short(asPairs, mapOf(text));
/** A later file replaces it as a whole. */
const words: Shape = { types: ["scalar", "list"], each: text };

const honoured = (reason: string, shape = text): Shape => ({ ...shape, outcome: "honoured", reason });
const adapted = (reason: string, shape = text): Shape => ({ ...shape, outcome: "adapted", reason });
const ignored = (reason: string): Shape => ({ outcome: "ignored", reason });
const all = (keys: string, shape: Shape): Fields => Object.fromEntries(keys.split(" ").map((key) => [key, shape]));

const POD_NETWORK = ignored("the cluster manages the interfaces and addresses of pods");
const NO_SETTING = ignored("Kubernetes has no such setting for a container");
const NO_DEVICES = ignored("devices need a device plugin on the nodes");
const LABELS = adapted("annotations", pairs);

const BUILD = object({
  ...all("context dockerfile dockerfile_inline target network no_cache pull shm_size", text),
  ...all("args labels additional_contexts ssh", pairs),
  extra_hosts: short(asHosts, texts),
  secrets: listOf(short(asField("source"), object(all("source target uid gid mode", text)))),
  ...all("cache_from cache_to no_cache_filter", ignored("builds use the builder's local cache")),
  ...all("tags platforms", ignored("one image is built, for the platform of the service")),
  ...all("entitlements isolation privileged provenance sbom ulimits", ignored("not all builders support it")),
});

const DEPLOY = object({
  mode: honoured("global becomes a DaemonSet, replicated-job a Job"),
  replicas: honoured("replicas"),
  labels: LABELS,
  endpoint_mode: honoured("dnsrr makes the Service headless"),
  resources: object({
    limits: honoured("limits", object({ cpus: text, memory: text, pids: text })),
    reservations: honoured(
      "requests",
      object({ cpus: text, memory: text, ...all("devices generic_resources", NO_DEVICES) }),
    ),
  }),
  restart_policy: object({
    condition: honoured("like restart"),
    max_attempts: honoured("limit of the restarts of a task or a single worker"),
    ...all("delay window", ignored("restarts back off exponentially")),
  }),
  update_config: object({
    ...all("parallelism order", honoured("maxSurge and maxUnavailable of a Deployment")),
    delay: adapted("minReadySeconds"),
    monitor: honoured("how long a new pod must stay ready"),
    ...all("failure_action max_failure_ratio", ignored("a failed apply rolls back, unless it has --no-rollback")),
  }),
  rollback_config: ignored("a rollback proceeds like an update"),
  placement: object({
    constraints: adapted("node affinity", texts),
    preferences: adapted("topology spread constraints", listOf(object({ spread: text }))),
    max_replicas_per_node: adapted("pod anti-affinity"),
  }),
});

const PORT = object({
  ...all("target published host_ip protocol app_protocol", text),
  name: adapted("ports are named by protocol and number"),
  mode: adapted("all nodes publish the port"),
});

const MOUNT = object({
  ...all("type source target read_only", text),
  consistency: ignored("it has no effect on Linux"),
  bind: object({
    create_host_path: text,
    ...all("propagation recursive selinux", ignored("mounts use the runtime's defaults")),
  }),
  volume: object({ nocopy: text, subpath: text, labels: ignored("set labels under the top-level key volumes") }),
  tmpfs: object({ size: text, mode: text }),
  image: ignored("images cannot be mounted"),
});

const FILE_MOUNTS = listOf(
  short(
    asField("source"),
    object({
      ...all("source target mode", text),
      ...all("uid gid", adapted("root owns the file, and all users may read it")),
    }),
  ),
  (item) => (item.get("target") ?? item.get("source"))?.text,
);

const HOOKS = listOf(
  object({
    command: words,
    ...all("user working_dir", text),
    environment: pairs,
    privileged: ignored("a hook has the privileges of its container"),
  }),
);

const WATCH_RULE = object({
  ...all("path action target initial_sync x-initialSync", text),
  ...all("ignore include", texts),
  exec: object({
    command: words,
    working_dir: text,
    environment: pairs,
    ...all("user privileged", ignored("the command runs with the container's user and privileges")),
  }),
});

const ATTACHMENT = object({
  aliases: honoured("additional DNS names", texts),
  ...all(
    "ipv4_address ipv6_address link_local_ips mac_address interface_name driver_opts priority gw_priority",
    POD_NETWORK,
  ),
});

const asLimit: Expand = (value) => (value.type === "scalar" ? value.withFields({ soft: value, hard: value }) : value);

const DEPENDENCY = object({
  ...all("condition required", text),
  restart: adapted("the pods are replaced when the definition of the dependency changes"),
});

const portIdentity = (port: Value): string =>
  [...["host_ip", "published", "target"].map((key) => port.get(key)?.text), port.get("protocol")?.text ?? "tcp"].join();

export const SERVICE = object({
  image: honoured("image"),
  build: honoured("built and pushed to the nodes", short(asField("context"), BUILD)),
  pull_policy: honoured("imagePullPolicy"),
  platform: honoured("node selector for the architecture"),
  command: honoured("args", words),
  entrypoint: honoured("command", words),
  working_dir: honoured("workingDir"),
  environment: honoured("env; passwords, tokens and keys are in a Secret", pairs),
  env_file: honoured(
    "like environment",
    short(asList, listOf(short(asField("path"), object(all("path required format", text))))),
  ),
  ports: honoured("Service of type LoadBalancer", short(asPorts, listOf(PORT, portIdentity))),
  expose: honoured("ports of the Service", texts),
  volumes: honoured(
    "volume mounts",
    listOf(short(asMount, MOUNT), (item) => resolvePath("/", item.require("target").text)),
  ),
  volumes_from: honoured("the mounts of the other service", texts),
  tmpfs: honoured("emptyDir in memory", texts),
  shm_size: honoured("emptyDir in memory at /dev/shm"),
  configs: honoured("files from ConfigMaps", FILE_MOUNTS),
  secrets: honoured("files from Secrets", FILE_MOUNTS),
  depends_on: honoured("pods start when the conditions hold", short(asNames, mapOf(DEPENDENCY))),
  healthcheck: adapted(
    "probes; while a replica is healthy, the others receive no traffic",
    object({
      test: short(asTest, words),
      ...all("interval timeout retries start_period start_interval disable", text),
    }),
  ),
  restart: honoured("restartPolicy"),
  scale: honoured("replicas"),
  deploy: DEPLOY,
  profiles: honoured("selects the services to run", texts),
  extends: honoured("merged into the service", short(asField("service"), object(all("service file", text)))),
  networks: honoured("NetworkPolicies, if the networks separate services", short(asNames, mapOf(ATTACHMENT))),
  network_mode: honoured("host: hostNetwork; service: a container in that pod; none: a NetworkPolicy"),
  container_name: adapted("an additional DNS name; pods have generated names"),
  hostname: honoured("hostname, and an additional DNS name"),
  links: honoured("start order and additional DNS names", texts),
  extra_hosts: honoured("hostAliases", short(asHosts, texts)),
  dns: adapted("used only if the cluster's DNS does not respond", texts),
  ...all("dns_search dns_opt", honoured("dnsConfig", texts)),
  labels: LABELS,
  label_file: adapted("annotations", texts),
  annotations: honoured("annotations", pairs),
  ...all("user privileged read_only", honoured("securityContext")),
  ...all("group_add cap_add cap_drop security_opt", honoured("securityContext", texts)),
  sysctls: honoured("securityContext", pairs),
  init: adapted("the pod's pause process is PID 1 and reaps orphans"),
  ...all("pid ipc", honoured("namespaces of the pod")),
  devices: honoured(
    "devices of the node",
    listOf(short(asField("source"), object(all("source target permissions", text)))),
  ),
  runtime: adapted("runtimeClassName"),
  ...all("stdin_open tty", honoured("stdin and tty")),
  stop_grace_period: honoured("terminationGracePeriodSeconds"),
  stop_signal: honoured("the node sends it"),
  ...all("post_start pre_stop", honoured("lifecycle hooks", HOOKS)),
  ...all("cpus cpu_quota cpu_period mem_limit", honoured("limits")),
  mem_reservation: honoured("requests"),
  "x-trireme": object({
    kind: honoured("kind of the workload"),
    autoscale: honoured(
      "HorizontalPodAutoscaler",
      object({
        ...all("min max cpu memory requests_per_second concurrent_requests per_replica", text),
        backlog: words,
      }),
    ),
    ...all("schedule timezone", honoured("CronJob")),
    balancing: honoured("how connections are distributed among the pods"),
    writers: honoured("one or many pods on its volumes"),
    cache: honoured("the service keeps no data, and starts empty on another node if its own is lost"),
    standbys: honoured("copies of PostgreSQL on other nodes, one of which takes over"),
    host: honoured("Ingress", words),
    ...all("port https", honoured("Ingress")),
    certificate: honoured("the stored secret with the certificate and the key of its hosts"),
    password: honoured("the stored secret with the NAME:PASSWORD that visitors must enter"),
    allow_list: honoured("none permits a release that removes the allow list of its routes"),
    redirect_from: honoured("host names that redirect to its first host", words),
    restart_unhealthy: honoured("a failing healthcheck restarts the container"),
    copy_files: honoured("read-only files are copies, which a rollback restores"),
    keep_files: honoured("the cluster's version of its mounted folders counts, even if the local one has changed"),
    site_check: honoured("the host, the path and the status that show that its site answers"),
    ready_port: honoured("the port that shows readiness"),
    backup: honoured("commands around each backup, and for its verification", object(all("before after check", words))),
    host_access: honoured("false drops host namespaces, devices and system paths"),
  }),
  logging: ignored("the nodes store and rotate logs"),
  attach: ignored("logs are only shown on request"),
  develop: honoured("tri watch follows these rules", object({ watch: listOf(WATCH_RULE) })),
  ulimits: honoured("limits of the processes", mapOf(short(asLimit, object(all("soft hard", text))))),
  pids_limit: honoured("limit of the container, within that of the nodes for all pods"),
  cpu_shares: ignored("shares are derived from deploy.resources.reservations.cpus"),
  external_links: ignored("services of other projects have the name SERVICE.PROJECT"),
  domainname: honoured("the domain of hostname"),
  mac_address: POD_NETWORK,
  pull_refresh_after: ignored("images are not pulled periodically"),
  pre_start: ignored("use a separate service with the condition service_completed_successfully"),
  ...all("gpus device_cgroup_rules", NO_DEVICES),
  ...all("mem_swappiness memswap_limit", ignored("pods do not swap")),
  ...all("oom_kill_disable oom_score_adj", ignored("the OOM score is derived from the memory reservation")),
  ...all("cpu_count cpu_percent credential_spec isolation", ignored("it applies to Windows containers")),
  ...all(
    "blkio_config cgroup cgroup_parent cpu_rt_period cpu_rt_runtime cpuset storage_opt userns_mode uts",
    NO_SETTING,
  ),
  ...all("models provider use_api_socket volume_driver", ignored("it needs the Docker engine")),
  exclude_from_hc: ignored("it is an extension of Coolify"),
});

const EXTERNAL = {
  name: adapted("names an external object; others are named after their key"),
  external: adapted("must exist in the project", { types: ["scalar", "mapping"], fields: { name: text } }),
  labels: LABELS,
};

const VOLUME = object({
  ...EXTERNAL,
  driver: adapted("the storage class provides the volume"),
  driver_opts: adapted("a bound folder is treated like a bind mount", mapOf(text)),
  "x-trireme": object({
    ...all("size storage_class", honoured("PersistentVolumeClaim")),
    backup: honoured("false excludes the volume from backups"),
    max_loss: honoured("the volume continues from a copy of at most this age if its node is lost, or none"),
  }),
});

const NETWORK = object({
  internal: honoured("a NetworkPolicy blocks connections to the outside"),
  external: adapted(
    "if true, shared with the other projects that use it; a project under Pod Security is reached as SERVICE.PROJECT",
    EXTERNAL.external,
  ),
  ...all("name driver attachable", adapted("all pods share the pod network")),
  ...all("driver_opts ipam enable_ipv4 enable_ipv6", POD_NETWORK),
  labels: ignored("a network is not an object"),
});

const FILE = object({
  ...EXTERNAL,
  ...all("file environment content", honoured("content of the object")),
  ...all("driver driver_opts template_driver", ignored("it needs Docker Swarm")),
});

const INCLUDE = short(asField("path"), object({ path: texts, env_file: texts, project_directory: text }));

/** The top-level keys that contain named definitions. */
export const SECTIONS: Fields = { services: SERVICE, volumes: VOLUME, networks: NETWORK, configs: FILE, secrets: FILE };

export const PROJECT = object({
  name: honoured("Namespace"),
  version: honoured("has no effect, as in compose"),
  include: honoured("added to the project", listOf(INCLUDE)),
  models: ignored("it needs the Docker engine"),
  "x-trireme": object({
    max_loss: honoured("applies to each volume that has neither its own max_loss nor standbys"),
    rollback_on_errors: honoured("a release that fails clearly more requests is rolled back"),
    backup: honoured("false excludes all volumes from backups, and `verify: false` from their verification", {
      ...object({ verify: text }),
      types: ["mapping", "scalar"],
    }),
  }),
  ...Object.fromEntries(Object.entries(SECTIONS).map(([key, shape]) => [key, mapOf(shape)])),
});
