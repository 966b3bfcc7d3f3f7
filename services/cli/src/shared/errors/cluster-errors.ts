import type { Entry } from "./entry.ts";
import { EXIT } from "./exit-codes.ts";

/** Errors of a cluster and of the connection to it, and the fallbacks for all others. */
export const CLUSTER_ERRORS = {
  "no-cluster": {
    code: "NotFound",
    title: "no cluster was found",
    fix: "start one with `tri up`, or select one with --cluster, --context or --kubeconfig",
    details:
      "A command uses a local cluster, the data directory of a server, or a context of a kubeconfig. sudo does " +
      "not pass KUBECONFIG on by default, and changes the home directory.",
  },
  "invalid-kubeconfig": {
    code: "Invalid",
    title: "the kubeconfig is not usable",
    fix: "select another context with --context, or use the file that `tri cluster kubeconfig` names on a server",
    details:
      "A context names a cluster, which has the address and the CA of a server, and a user, which has " +
      "credentials. All three entries must exist.",
  },
  "server-unreachable": {
    code: "ServiceUnavailable",
    exit: EXIT.unreachable,
    title: "the server cannot be reached",
    fix: "check the address and the firewall; run `tri doctor` on the server",
    details:
      "ECONNREFUSED means that the machine is reachable but no server listens on the port. A timeout means that " +
      "the machine is down or that a firewall drops the packets. ENOTFOUND and EAI_AGAIN mean that the name was " +
      "not resolved. After a reboot, `tri up` starts a local cluster again.",
  },
  "ssh-failed": {
    code: "ServiceUnavailable",
    title: "the ssh connection failed",
    fix: "check that `ssh DESTINATION true` works, and run this command again",
    details:
      "`tri cluster` runs the system's ssh with its configuration, so ports, keys and jump hosts belong in " +
      "~/.ssh/config. Without a terminal, ssh cannot prompt for a password or for an unknown host key.",
  },
  "machine-unsuitable": {
    code: "Invalid",
    title: "a machine cannot be part of this cluster",
    fix: "correct the machine or the arguments, and run this command again",
    details:
      "`tri cluster` checks all machines before it changes one. A machine needs Linux on amd64 or arm64, systemd, " +
      "a correct clock, and a name and an IPv4 address that no other machine has. It belongs to one cluster only.",
  },
  "invalid-release": {
    code: "Invalid",
    title: "the release is not usable",
    fix: "pass --release with a release file, or with a folder of release files, next to their SHA256SUMS",
    details:
      "A release has a file for each architecture. A new machine gets the version that the cluster runs, and an " +
      "upgrade needs a version that is not older. A wrong checksum means that the file is incomplete or modified.",
  },
  "remote-failed": {
    code: "InternalError",
    title: "a command failed on a machine",
    fix: "correct what the output reports, and run this command again",
    details:
      "`tri cluster` derives its steps from the state of the machines, so a repeated command continues where it " +
      "stopped. `tri doctor` on the machine checks it; its logs are in /var/lib/trireme/host/log.",
  },
  "certificate-expired": {
    code: "Unauthorized",
    title: "a certificate has expired or is not valid yet",
    fix: "compare the clocks of both machines (`date -u`); run `tri doctor` on the server",
    details:
      "A certificate is valid between two dates, so a wrong clock also invalidates it. Running machines renew " +
      "their certificates automatically; a machine that was off renews them when it starts. " +
      "A server renews its admin.kubeconfig, but not the copies of it.",
  },
  "certificate-untrusted": {
    code: "Unauthorized",
    title: "the server's certificate is not trusted",
    fix: "check the address; if the cluster was recreated, use the file that `tri cluster kubeconfig` names",
    details:
      "Each cluster has its own CA, so the kubeconfig of a deleted cluster does not work with its successor. " +
      "The certificate must also contain the name or address that the client connects to. No request was sent.",
  },
  "invalid-join-token": {
    code: "Unauthorized",
    title: "the join token is not valid",
    fix: "create a new one on a server with `tri cluster token create --role node` (or `--role server`), and copy all of it",
    details:
      "A join token is valid for one role and for a limited time. It contains the hash of the cluster's CA, so " +
      "its secret is never sent to another cluster. `tri cluster token list` on a server shows the tokens and their " +
      "state.",
  },
  unauthorized: {
    code: "Unauthorized",
    title: "the server rejected the credentials",
    fix: "ask the administrator for new credentials, or use the file that `tri cluster kubeconfig` names on a server",
    details:
      "The server could not authenticate the request. The token or certificate has expired, was revoked, or " +
      "belongs to another cluster. After `tri user revoke admin`, `tri cluster kubeconfig --renew` issues a new certificate.",
  },
  forbidden: {
    code: "Forbidden",
    title: "the user lacks a permission",
    fix: "use another context, or have an administrator grant the permission with a RoleBinding",
    details:
      "The user is authenticated, but no RBAC rule permits this verb on this resource. A RoleBinding applies to " +
      "one namespace, so check -n. The ClusterRoles view, edit and admin cover the usual needs. `kubectl auth " +
      "can-i --list` shows the permissions of a user.",
  },
  "policy-denied": {
    code: "Forbidden",
    title: "a policy of the cluster rejected the request",
    fix: "change the object so that it complies, or have an administrator change the policy",
    details:
      "Admission checks each object against the Pod Security level, ResourceQuotas and LimitRanges of its " +
      "namespace, and against admission policies and webhooks. These also apply to administrators.",
  },
  "not-found": {
    code: "NotFound",
    title: "something that the command needs does not exist",
    fix: "check the spelling of the name",
    details:
      "Most objects belong to a namespace, and a command searches only one unless -A is set. The namespace of a " +
      "compose project is its name.",
  },
  "ambiguous-name": {
    code: "BadRequest",
    title: "the arguments do not identify one object",
    fix: "add the kind, as in deployment/web, and the namespace or compose project with -n",
    details:
      "A name is looked up in the default namespace and in all compose projects, unless -n, the context or a " +
      "compose file in the working directory selects a namespace. `tri delete` always needs kind and namespace.",
  },
  "exec-failed": {
    code: "BadRequest",
    title: "the command cannot be started in the container",
    fix: "use a program that the image contains",
    details: "The command is not interpreted by a shell. For pipes and variables, run `sh -c 'COMMAND'`.",
  },
  "copy-failed": {
    code: "BadRequest",
    title: "files could not be copied",
    fix: "check the path and its permissions with `tri exec NAME ls -l PATH`",
    details:
      "`tri cp` runs tar in the container, as the container's user. From a container it accepts only regular " +
      "files and folders below the requested path. Files that were copied before the error remain. " +
      "`tri volume import` keeps the data of a volume until all of its source has arrived.",
  },
  interrupted: {
    code: "Conflict",
    title: "the command was interrupted",
    fix: "run the command again",
    details:
      "Ctrl-C cancels a request that has changed nothing yet. A move from Docker returns to the Docker containers.",
  },
  "no-backup": {
    code: "NotFound",
    title: "the backup does not exist",
    fix: "see `tri backup list`",
    details:
      "A project has backups only after `tri backup enable`, and old backups expire. `tri backup now` takes one, and " +
      "`tri volume snapshots` lists those of one volume.",
  },
  "backup-failed": {
    code: "InternalError",
    title: "a backup could not be written or read",
    fix: "remove the cause, and run this command again; `tri backup status` shows the age of each backup",
    details:
      "Each node saves its own volumes with restic, and a server saves the cluster's state. A repository is a " +
      "directory that all servers mount under the same path, or an S3 bucket. `tri backup enable` selects it.",
  },
  "clone-failed": {
    code: "InternalError",
    title: "a project could not be started from its backups",
    fix: "see `tri get projectclones -A`",
    details:
      "`tri clone` and `tri backup verify` fill new volumes from the backups of a project, and release its last " +
      "good revision on them, without access to the outside. Neither changes the project or its backups.",
  },
  "watch-failed": {
    code: "BadRequest",
    title: "a change of a file could not be applied",
    fix: "check the rule under develop.watch",
    details:
      "`tri watch` copies and deletes files with tar and rm of the image, as the container's user. It keeps " +
      "watching after a failure, and sends the files again with the next change.",
  },
  "not-delivered": {
    code: "ServiceUnavailable",
    title: "a test message was not delivered",
    fix: "check the URL, and that the servers can reach its host",
    details:
      "The server that leads the controllers sends the messages. The channel of a project reaches only public " +
      "addresses, and the networks of the setting notifications.allowed-networks.",
  },
  conflict: {
    code: "Conflict",
    title: "the request conflicts with the current state",
    fix: "inspect the current state, and run the command again if it still applies",
    details:
      "The name is already in use, another client changed the object at the same time, or the operation is not " +
      "possible in the current state.",
  },
  "node-down": {
    code: "Conflict",
    title: "the command needs a node that is down",
    fix: "start or replace the node that `tri status` names",
    details:
      "The command would replace or remove a pod that waits for its node, or restart a database that lacks a member. " +
      "It was refused before anything stopped. Other services can still be changed, and `tri rollback` works.",
  },
  "undo-refused": {
    code: "Conflict",
    title: "the change cannot be undone",
    fix: "see the changes of the object with `tri history KIND/NAME`",
    details:
      "An undo never overwrites a later change by a user, or an object that has taken the name of a deleted one. " +
      "Changes by controllers, such as the replicas that an autoscaler sets, do not prevent it. Nothing was changed.",
  },
  "not-ready": {
    code: "Timeout",
    title: "a service did not become ready",
    fix: "inspect it with `tri why` and `tri logs`",
    details:
      "A compose project returns to its last good revision, if it has one. Otherwise the objects stay applied, and " +
      "the cluster keeps trying to start their pods. Usual causes are a program " +
      "that exits, a failing readiness probe, and resource requests that no node can satisfy. With --no-rollback, the " +
      "failed pods stay for `tri logs` and `tri why`. In a compose file, `healthcheck: {disable: true}` turns off the " +
      "check of the image, and `x-trireme: {ready_port: none}` turns off the check of the port.",
  },
  unavailable: {
    code: "ServiceUnavailable",
    title: "the operation did not complete",
    fix: "check the cluster with `tri status` or `tri doctor`, and run the command again",
    details:
      "A component is starting, overloaded or down. The API needs a majority of the servers. A write that timed " +
      "out may still have taken effect; `tri up` and `tri apply` are safe to repeat.",
  },
  "invalid-request": {
    code: "BadRequest",
    title: "the request is invalid",
    fix: "correct the value; `tri help COMMAND` describes the arguments",
    details: "The command or the server rejected a value. Repeating the same request gives the same result.",
  },
  "server-failed": {
    code: "InternalError",
    title: "the cluster could not complete the request",
    fix: "run the command again; `tri status` and `tri why` show what is not ready",
    details:
      "The server accepted the request, but a part of the cluster failed to carry it out. A container that ends " +
      "during the request and an admission webhook that does not respond are the usual causes.",
  },
  "program-failed": {
    code: "InternalError",
    title: "another program failed",
    fix: "correct what its output reports; `tri doctor` checks this machine",
    details: "The cause names the program and quotes its output, unless the output was already printed.",
  },
  "system-call-failed": {
    code: "InternalError",
    title: "the operating system rejected an operation",
    fix: "check the named path; `tri doctor` checks this machine",
    details: "The cause starts with the name of the error, which `man 3 errno` explains.",
  },
  unexpected: {
    code: "InternalError",
    title: "the command failed",
    fix: "run `tri doctor`; set TRIREME_DEBUG=1 to print a stack trace for a bug report",
    details:
      "The failure matches no other entry of this list. A useful bug report contains the command, its output " +
      "with TRIREME_DEBUG=1, and the output of `tri version`.",
  },
} satisfies Record<string, Entry>;
