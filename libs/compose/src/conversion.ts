import type {
  KubeObject,
  NetworkPolicy,
  PersistentVolume,
  PersistentVolumeClaim,
  ProjectFolder,
  StorageClass,
} from "@trireme/api";
import type { Place } from "./error.ts";

export interface ConvertOptions {
  /**
   * `kubernetes` produces objects for any cluster. `trireme` relies on Trireme's extensions. `local` also publishes
   * the ports that are bound to 127.0.0.1 at the nodes' addresses, for this machine alone.
   */
  readonly target: "kubernetes" | "trireme" | "local";
  /** For `local`: the address from which this machine connects to the nodes. Without it, those ports are closed. */
  readonly machineAddress?: string | undefined;
  /** Set if the result only identifies a project to remove. Keys that the cluster cannot provide are then no error. */
  readonly isRemoval?: boolean | undefined;
  /** Set if a client has sent the files. Keys that need its machine, such as a bind mount, are then errors. */
  readonly isSent?: boolean | undefined;
  /** The services that get new anonymous volumes. Their old claims fall out of use, and are not deleted. */
  readonly renewed?: readonly string[] | undefined;
  /** The images of the services, by their key in the file. Undefined if no cluster has inspected them. */
  readonly images?: ReadonlyMap<string, ImageInfo> | undefined;
  /** Undefined if no cluster was consulted. */
  readonly storage?: Storage | undefined;
  /** Undefined if no cluster was consulted, or if the caller may not list them. */
  readonly classes?: readonly StorageClass[] | undefined;
  /** The project's key for the checksums of secret data. Undefined if no cluster was consulted. */
  readonly checksumKey?: string | undefined;
}

/** The configuration of an image (OCI image specification, `config.md`). */
export interface ImageInfo {
  /** A name that always refers to this content, such as `nginx:1.27@sha256:...`. */
  readonly reference: string;
  /** The absolute paths of `VOLUME`. */
  readonly volumes: readonly string[];
  /** The ports of `EXPOSE`; the protocol is `TCP`, `UDP` or `SCTP`. */
  readonly ports: readonly { readonly port: number; readonly protocol: string }[];
  /** `USER`, or "" for root. */
  readonly user: string;
  readonly healthcheck: ImageHealthcheck | undefined;
  /** Undefined unless the image sets PGDATA. */
  readonly postgres?: PostgresImage | undefined;
  /** The architectures for which the image exists, such as `amd64`. */
  readonly architectures: readonly string[];
}

/** How an image starts PostgreSQL. */
export interface PostgresImage {
  readonly entrypoint: readonly string[];
  readonly command: readonly string[];
  /** PGDATA, and PG_MAJOR if it sets that. */
  readonly variables: ReadonlyMap<string, string>;
}

/** `HEALTHCHECK`. A field is undefined if the image keeps Docker's default. */
export interface ImageHealthcheck {
  /** Starts with `CMD` or `CMD-SHELL`. */
  readonly test: readonly string[];
  readonly intervalMs?: number | undefined;
  readonly timeoutMs?: number | undefined;
  readonly startPeriodMs?: number | undefined;
  readonly retries?: number | undefined;
}

/** The data of a project in a cluster, and the caller's decisions about it. */
export interface Storage {
  /** All claims in the project's namespace. */
  readonly claims: readonly PersistentVolumeClaim[];
  readonly workloads: readonly KubeObject[];
  /** All policies in the project's namespace. */
  readonly policies?: readonly NetworkPolicy[] | undefined;
  /** The folders that the project has been given, if the caller may read them. No tenant can write this record. */
  readonly folders?: readonly ProjectFolder[] | undefined;
  /** Services that this apply leaves as they are: skipped ones, and orphans. */
  readonly kept?: readonly string[] | undefined;
  /**
   * Set if the caller's machine is a node. `node` is undefined if all nodes run on it. With `canShare`, new bind mounts
   * are its folders rather than copies.
   */
  readonly machine?: { readonly node: string | undefined; readonly canShare: boolean } | undefined;
  /** Whether the cluster is known to have only one node, so that no volume restricts its pods. */
  readonly hasOneNode?: boolean | undefined;
  /** Whether the caller creates the PersistentVolumes of NFS exports. */
  readonly canMountNfs?: boolean | undefined;
  /** The named volumes of all projects that can share them. */
  readonly shared?: readonly SharedVolume[] | undefined;
  /** Claims that stay behind their mounts, although the file now names another volume or folder. */
  readonly reuse?: readonly string[] | undefined;
  /** Workloads that may start without the data that they have now. */
  readonly switched?: readonly string[] | undefined;
}

export interface SharedVolume {
  readonly project: string;
  readonly claim: string;
  readonly name: string;
  /** Whether its name in Docker starts with that of the project, which `name` then lacks. */
  readonly hasPrefix: boolean;
  readonly folder: NodeFolder;
  /** Whether a common database of that project runs on it. */
  readonly hasDatabase: boolean;
}

/** A file or folder of a node. `node` is undefined if all nodes run on one machine. */
export interface NodeFolder {
  readonly path: string;
  readonly node: string | undefined;
  /** Set for the folder of a named volume that another project has created. */
  readonly isBorrowed?: true;
}

/** A claim of the project. */
export interface ProjectVolume {
  readonly claim: string;
  /** `service` is the name of the workload. */
  readonly mounts: readonly { readonly service: string; readonly target: string }[];
  /** Where docker compose keeps this data: a folder or file on the caller's machine, or the name of a Docker volume. */
  readonly origin: { readonly folder: string } | { readonly dockerVolume: string } | undefined;
  /** Whether no service of the files writes the folder. Undefined unless the caller's machine or a project has it. */
  readonly isReadOnly?: boolean | undefined;
  /** Set if the claim is a folder of a node, which must not be filled. A new one needs its PersistentVolume. */
  readonly folder?: NodeFolder & { readonly isNew: boolean };
  /** Set if that folder is on another machine, and has other configuration than the caller's. A sentence. */
  readonly difference?: string;
  /** Whether a service that mounts it has `x-trireme.keep_files`, so that local changes need not reach it. */
  readonly keepsFiles?: boolean;
  /** Set if the claim is an NFS export, which must not be filled either. It is derived from the file alone. */
  readonly nfs?: PersistentVolume;
  readonly place: Place;
}

export interface Conversion {
  /** The name of the project and of its Namespace. */
  readonly name: string;
  /** In the order in which they should be applied, starting with the Namespace. */
  readonly objects: readonly KubeObject[];
  /** Dependencies come before the services that depend on them. */
  readonly services: readonly ConvertedService[];
  /** Object names of the services whose profiles are not active. Their objects should not be pruned. */
  readonly inactive: readonly string[];
  readonly directory: string;
  readonly isNamedByFolder: boolean;
  /** All that the files name, whether it runs or not: object names of services, and sources of named volumes. */
  readonly declared: { readonly services: readonly string[]; readonly volumes: readonly string[] };
  readonly volumes: readonly ProjectVolume[];
  readonly savedFiles: readonly SavedFile[];
  /** The folders out of which no symbolic link may be followed. */
  readonly folders: readonly string[];
  readonly images: readonly ServiceImage[];
  readonly builds: readonly Build[];
  readonly ports: readonly PublishedPort[];
  /** To announce before anything is built or changed. */
  readonly access: readonly HostAccess[];
  readonly report: readonly ReportEntry[];
  /** Problems that do not belong to a key, such as unset variables. */
  readonly warnings: readonly string[];
}

/** The content of a read-only file that pods mount from the machine. It is no object, and only a rollback uses it. */
export interface SavedFile {
  readonly claim: string;
  /** The checksum that the claim has with this content. */
  readonly checksum: string;
  /** In base64. */
  readonly content: string;
  readonly mode: number;
}

export type WorkloadKind = "Deployment" | "StatefulSet" | "DaemonSet" | "Job" | "CronJob";

export interface ConvertedService {
  /** The name in the file. */
  readonly key: string;
  /** The name of the workload, and the value of its label `app.kubernetes.io/name`. */
  readonly name: string;
  readonly kind: WorkloadKind;
  readonly place: Place;
}

/** The image that the file names for a service. */
export interface ServiceImage {
  /** The name of the service in the file. */
  readonly key: string;
  /** The name of its container. */
  readonly service: string;
  readonly image: string;
  readonly pull: "always" | "missing" | "never";
  /** The architecture of the key `platform`. */
  readonly architecture: string | undefined;
  readonly place: Place;
}

/** An image to build. Paths are absolute, unless the context is a URL. */
export interface Build {
  readonly service: string;
  /** The name under which the pods expect the image. */
  readonly image: string;
  readonly context: string;
  readonly dockerfile: string | undefined;
  readonly dockerfileInline: string | undefined;
  /** Additional arguments that docker, podman and buildah all accept, such as `--target=x` and `--build-arg=A=b`. */
  readonly flags: readonly string[];
  readonly place: Place;
}

export interface PublishedPort {
  readonly service: string;
  /** The name of the Service that publishes the port. */
  readonly object: string;
  /** Undefined if the cluster allocates a node port. */
  readonly published: number | undefined;
  readonly target: number;
  readonly protocol: string;
  readonly place: Place;
}

/** A path outside the project's folder that it uses, or a privilege on the node. Contains text from the files. */
export interface HostAccess {
  /** The key of a service, or `the project`. */
  readonly subject: string;
  /** For example `reads /etc/passwd`. */
  readonly action: string;
}

export type Outcome = "honoured" | "adapted" | "ignored";

/** The result of converting one key. A key has several entries if the results of its items differ. */
export interface ReportEntry {
  /** For example `services.web` or `volumes.data`. Empty for top-level keys. */
  readonly section: string;
  /** The path within the section, for example `deploy.replicas`. */
  readonly key: string;
  readonly outcome: Outcome;
  /** How the key was adapted, or why it was ignored. */
  readonly reason: string;
  /** Whether the key is adapted in this way in every file, so that a deploy does not mention it. */
  readonly isRoutine?: boolean;
  readonly place: Place;
}
