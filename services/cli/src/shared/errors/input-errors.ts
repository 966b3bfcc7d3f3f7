import type { Entry } from "./entry.ts";
import { EXIT } from "./exit-codes.ts";

/** Errors in the command line and in files. */
export const INPUT_ERRORS = {
  usage: {
    code: "BadRequest",
    exit: EXIT.usage,
    title: "the command line is invalid",
    fix: "see `tri help COMMAND` for the arguments and options",
    details:
      "A command, option or argument is unknown, missing or malformed. `tri help --all` lists all commands, and `tri " +
      "completion` sets up their completion in the shell.",
  },
  "not-confirmed": {
    code: "BadRequest",
    exit: EXIT.usage,
    title: "the command needs your confirmation",
    fix: "confirm with --yes",
    details: "A command asks before it stops a site or discards data. Without a terminal, it cannot ask.",
  },
  "file-not-found": {
    code: "NotFound",
    title: "a file does not exist",
    fix: "check the path; a relative path starts at the current directory",
    details:
      "A path on the command line is relative to the current directory. A path in a compose file is relative to " +
      "the first compose file. A folder that is passed with -f must contain a compose file or manifests " +
      "(*.yaml, *.yml, *.json).",
  },
  "unsafe-file": {
    code: "Forbidden",
    title: "a file of the project leads out of its folder",
    fix: "remove the link; if you created it, replace it with a copy, or name its target (for .env: --env-file)",
    details:
      "A pod can leave a symbolic link in a folder that it mounts. So a link in a mounted folder is followed only " +
      "within that folder, and any other link of a project only within the project's folder.",
  },
  "file-exists": {
    code: "AlreadyExists",
    title: "the file already exists",
    fix: "choose another name, or move the existing file away",
    details: "Commands that create a file do not overwrite one, so that a typo cannot destroy a manifest or a backup.",
  },
  "yaml-tab": {
    code: "BadRequest",
    title: "a YAML file is indented with a tab",
    fix: "replace the tab with spaces",
    details:
      "YAML permits only spaces in indentation. Most editors display both alike, so the excerpt shows a tab as " +
      "an arrow. `expand -i -t 2 FILE` prints a file with each leading tab replaced by two spaces.",
  },
  "yaml-syntax": {
    code: "BadRequest",
    title: "a file is not valid YAML",
    fix: 'align the keys of one mapping, close all quotes and brackets, and quote values that contain ": "',
    details:
      "The marker shows where parsing failed; the mistake may be in a preceding line. Keys of one mapping start " +
      'in the same column. A value needs quotes if it contains ": " or " #", or starts with one of * & ! % @ { ' +
      "[.",
  },
  "duplicate-key": {
    code: "BadRequest",
    title: "a key occurs twice",
    fix: "remove one of the two; separate objects with a line `---`",
    details:
      "Some parsers silently keep the last value of a repeated key, which hides mistakes. If the key is " +
      "apiVersion, the separator between two objects is usually missing. In a list, the dash of a new item is " +
      "usually missing.",
  },
  "not-a-manifest": {
    code: "BadRequest",
    title: "the document is not a Kubernetes object",
    fix: "set apiVersion, kind and metadata.name; `tri compose convert` prints examples",
    details:
      "Every document of a manifest describes one object and has the fields apiVersion, kind and metadata.name. " +
      "A compose file has the top-level key `services` instead.",
  },
  "unknown-kind": {
    code: "NotFound",
    title: "the cluster does not serve this kind",
    fix: "check the spelling; for a custom kind, apply its CustomResourceDefinition first",
    details:
      "A kind belongs to an API version: Deployment to apps/v1, Ingress to networking.k8s.io/v1. Versions that " +
      "Kubernetes has removed, such as extensions/v1beta1, are not served. `tri get crds` lists the custom " +
      "kinds.",
  },
  "unknown-field": {
    code: "BadRequest",
    title: "a manifest has an unknown field",
    fix: "check the spelling and the indentation of the field, or remove it",
    details:
      "Unknown fields are rejected because they would have no effect. Names are case-sensitive. A correctly " +
      "spelled field is unknown if its indentation places it under the wrong parent. `kubectl explain " +
      "KIND.FIELD` lists the fields.",
  },
  "invalid-field": {
    code: "Invalid",
    title: "a field has an invalid value",
    fix: "set the field to a value that satisfies this rule",
    details:
      "Types are checked before a cluster is contacted. All other rules are checked by the server, in a dry run " +
      "that precedes the first change. YAML reads 8080, 1.10, yes and no as numbers and booleans, so they need " +
      "quotes where a string is expected.",
  },
  "missing-field": {
    code: "Invalid",
    title: "a required field is missing",
    fix: "add the field",
    details:
      "The marker shows the closest parent of the missing field. If the file contains the field, its " +
      "indentation places it under another parent.",
  },
  "immutable-field": {
    code: "Invalid",
    title: "a field of an existing object cannot be changed",
    fix: "restore the previous value; an object without data can also be deleted and applied again",
    details:
      "Some fields are fixed at creation, such as the selector of a Deployment, the cluster IP of a Service and " +
      "the template of a Job. `tri get KIND NAME -o yaml` prints the current value. Deleting a workload stops " +
      "its pods; deleting a PersistentVolumeClaim can delete its data.",
  },
  "data-at-risk": {
    code: "Conflict",
    title: "a service would start without its data",
    fix: "keep the data with --reuse-volume, or proceed on purpose with --switch-volumes",
    details:
      "The apply or rollback would put another volume or folder behind a mount than the one that holds its data, for example " +
      "after a volume, a service or a path was renamed. Nothing was changed. See docs/reference/volumes.md.",
  },
  "compose-invalid": {
    code: "BadRequest",
    title: "a compose file is invalid",
    fix: "correct the marked value; `tri compose convert` checks the file without a cluster",
    details:
      "Compose files are interpolated and merged as the Compose Specification describes, so the value may come " +
      "from the environment, from .env or from an override file.",
  },
  "compose-strict": {
    code: "Invalid",
    exit: EXIT.strict,
    title: "the compose file has keys that would be ignored",
    fix: "remove the ignored keys, or run the command without --strict",
    details:
      "Each key of a compose file is honoured, adapted or ignored. With --strict, an ignored key stops the " +
      "command before anything is changed. The report gives the reason for each key.",
  },
  "image-not-found": {
    code: "NotFound",
    title: "an image is not available",
    fix: "check the name and the tag; send an image of your own with `tri image push NAME`",
    details:
      "Nodes pull an image from its registry unless it was pushed into the cluster; they do not share the " +
      "images of a Docker engine. `tri image ls` lists the pushed images. A private registry needs " +
      "`tri login`, and may report a missing permission as a missing image.",
  },
  "wrong-architecture": {
    code: "Invalid",
    title: "an image is built for another processor architecture",
    fix: "build the image for the platform of the nodes: `docker build --platform linux/ARCH`",
    details:
      "An image is built for the architecture of the building machine by default, such as arm64 on Apple " +
      'silicon. On another architecture its programs fail with "exec format error". The label ' +
      "kubernetes.io/arch of a node contains its architecture.",
  },
  "invalid-archive": {
    code: "Invalid",
    title: "the file is not a complete archive",
    fix: "write the archive again: `docker save IMAGE -o FILE`",
    details:
      "An image is an OCI image layout, or the output of `docker save` or `podman save`. `docker export` writes " +
      "the files of a container, which are not an image. A volume is imported from any tar archive.",
  },
  "build-failed": {
    code: "InternalError",
    title: "an image could not be built",
    fix: "correct the step that the builder's output reports, and run the command again",
    details:
      "Images of a compose file are built on this machine with docker, podman or buildah. Without a builder, " +
      "build the image elsewhere and send its archive with `tri image push FILE`.",
  },
  "wrong-recovery-key": {
    code: "Invalid",
    title: "the recovery key does not open this backup",
    fix: "use the key that was current when the backup was written",
    details:
      "A backup is encrypted for the recovery key, which is shown once at its creation. Servers store only its " +
      "public half, so it cannot be shown again. While the cluster runs, `tri cluster backup recovery-key --new` " +
      "creates a key for later backups.",
  },
  "invalid-backup": {
    code: "Invalid",
    title: "the backup cannot be read",
    fix: "use another copy of the backup",
    details:
      "A restore verifies the whole file before it deletes anything, so the cluster is unchanged. An " +
      "interrupted transfer is the usual cause; compare the size of the file with the original.",
  },
} satisfies Record<string, Entry>;
