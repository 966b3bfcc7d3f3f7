Temporary files, locks and markers of its own:
  - libs/machine/src/processes/{containerd-drop-ins,process-id}.ts
  - libs/machine/src/{cgroups,holders/holder,pinned-runtime,unchanged-files}.ts
  - libs/system/src/state-file.ts
  - libs/telemetry/src/profiling.ts
  - libs/fixtures/src/*.ts
  - services/cli/src/shared/access/rotate-authorities.ts
  - services/cli/src/admin/cluster/{actions,release,ssh}.ts
  - services/cli/src/{commands/deploy/run,shared/doctor/facts,projects/images/sources,projects/watch/gate}.ts
  - services/cli/src/lab/local/{faults/*,hosts,keeper,network/uplink,runtime-leftovers,shared-folders}.ts
  - services/cli/src/admin/backup/{bucket-versions,store-files,to-repository,unpack}.ts
  - services/cli/src/commands/data/{backup,restore}.ts
  - services/cli/src/{admin/machine/install-release,shared/host/shutdown,admin/recovery/save-state,projects/project/build}.ts
  - services/node-agent/src/storage/{mounted/nfs-plugin,repositories/snapshot-store,volumes/claim-links,volumes/stamps}.ts
  - services/node-agent/src/{node/fencing/watchdog,node/streams/user-exec,runtime/direct-streams,runtime/pod-pauses}.ts
  - services/state-store/src/wal/reserve.ts
  - libs/testcontainers/src/{control-plane,session,timeline}.ts
  - services/cli/src/lab/docker/session.ts
  - services/control/src/ephemeral/main.ts

Configuration, caches and credentials that are generated again:
  - libs/machine/src/processes/containerd-launch.ts
  - libs/machine/src/{firewall/firewalld,join/change-address,pod-namespaces}.ts
  - services/apiserver/src/backups/{off-site,pruner}.ts
  - services/supervisor/src/{jobs,view}.ts
  - services/balancer/src/node-ports.ts
  - services/cli/src/lab/local/{docker-credentials,identities,image-store}.ts
  - services/cli/src/{commands/develop/release,admin/machine/install,admin/machine/prepare,checkout/build,checkout/install}.ts
  - services/cli/src/admin/uninstall/{machine,network}.ts
  - services/node-agent/src/pods/{images/registry-config,manifest-store}.ts
  - services/node-agent/src/{runtime/runtime-repair,storage/volumes/atomic-files}.ts
  - services/node-agent/src/traffic/**/*.ts

Logs, events and histories, which expire by design:
  - services/apiserver/src/{audit/log-files,history/archive,history/recorder,history/segments,relay/event-expiry}.ts
  - libs/release/src/pins.ts
  - services/cli/src/projects/project/pins.ts
  - services/node-agent/src/pods/records/{pod-archive,usage-recorder}.ts
  - services/node-agent/src/runtime/logs/{log-files,rotation}.ts
  - services/supervisor/src/supervisor.ts
  - services/ui/src/pages/deploy/deploy.tsx

Pods with their temporary volumes, and other objects without data:
  - services/cli/src/projects/move/{lock,warm-up}.ts
  - libs/controller/src/drain.ts
  - libs/operations/src/follow.ts
  - services/cli/src/admin/verify/pull.ts
  - services/controllers/src/storage/restore/controller.ts
  - libs/contracts/src/notifications/channels.ts
  - services/cli/src/commands/team/notify.ts
  - libs/release/src/stop.ts
  - services/apiserver/src/bootstrap/*.ts
  - services/apiserver/src/trust/{certificates/request-signer,join/server-list}.ts
  - services/cli/src/{shared/access/tokens,commands/deploy/run*,projects/project/logins,admin/users/accounts,projects/volumes/copy-pod}.ts
  - services/cli/src/{shared/access/remove,admin/recovery/cluster}.ts
  - services/controllers/src/cluster/{{health,node}/controller,serviceaccount/token-controller}.ts
  - services/controllers/src/{network/**/*,storage/backup/controller}.ts
  - services/controllers/src/workloads/{{cronjob,deployment,job}/controller,pod-controller,revisions}.ts
  - services/node-agent/src/{pods/runner/pod-volumes,pods/status/status-writer,storage/volumes/bind,storage/volumes/volumes}.ts

Carries out the decision of a listed file, or of a client:
  - services/apiserver/src/backups/gateway/bucket.ts
  - libs/client/src/{client,pushed-images}.ts
  - libs/{pki,system}/src/files.ts
  - services/ui/src/api/edit.ts
  - services/apiserver/src/{grpc/manifest-service,http/resource-handler,memory-api,pipeline/caller-api}.ts
  - services/cli/src/{projects/clones/copies,lab/docker/driver,projects/volumes/docker}.ts
  - services/controllers/src/workloads/project/controller.ts

Has a guard without a unit test:
  - libs/machine/src/restic.ts # the check before a prune; test/integration/repositories.test.ts covers it
  - services/cli/src/commands/machines/recover.ts # the confirmation
  - services/ui/src/api/operations.ts # the port of libs/operations, which has the guards
  - services/ui/src/pages/resources/object.tsx # the confirmation

Deletes nothing real:
  - libs/api-machinery/src/rules/policy-validation.ts
  - services/apiserver/src/{pipeline/token-requests,web/web-interface}.ts
  - services/cli/src/{shared/addresses/move,admin/cluster/checks,lab/local/joining}.ts
  - services/simulator/src/*.ts
