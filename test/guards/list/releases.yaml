- file: services/controllers/src/workloads/project/prune.ts
  destroys: the claims and other members that have left a version
  test: services/controllers/src/workloads/project/prune.test.ts
  guards:
    - it: only the requested claims
      code: "(spec.deleteVolumes ?? []).includes(metadata.uid!)"
      without: "true"
    - it: only the requested claims
      code: "metadata.labels?.[COPY_LABEL] !== undefined"
      without: "true"
    - it: only the requested claims
      code: "claims.includes(name)"
      without: "true"
    - it: no claim in a rollback
      code: "!isBack && "
      without: ""
    - it: that the version refers to
      code: "!isUsed(one)"
      without: "true"
    - it: an orphan only on request
      code: "spec.removeOrphans === true"
      without: "true"
    - it: its pods before its policy
      code: "awaited.length > 0"
      without: "false"
    - it: keeps a skipped service
      code: "[...release.skipped]"
      without: "[]"
    - it: the failed release has added
      code: "inactive: older"
      without: "inactive: []"
    - it: a version of mounted files
      code: "!isUsed(object)"
      without: "true"
    - it: a version of mounted files
      code: "!desired.has(idOf(object))"
      without: "true"
    - it: a version of mounted files
      code: "isConverted({ object })"
      without: "true"

- file: libs/release/src/deletions.ts
  destroys: the claims of services that are not applied
  test: services/controllers/src/workloads/project/prune.test.ts
  guards:
    - it: keeps a skipped service
      code: "isPartial && "
      without: "false && "

- file: services/controllers/src/workloads/project/apply.ts
  destroys: members that are replaced or in the way, and pods that have ended
  test: services/controllers/src/workloads/project/apply.test.ts
  guards:
    - it: but never a claim
      code: 'before.kind === "PersistentVolumeClaim"'
      without: "false"
    - it: only if it is in the way
      code: "conflicts(one, other, workloads)"
      without: "true"
    - it: only the planned objects
      code: "release.obsolete?.includes(metadata.uid!)"
      without: "true"
    - it: only the ended pods
      code: "hasEnded(pod)"
      without: "true"
    - it: only the ended pods
      code: 'controllerOf(pod)?.kind !== "Job"'
      without: "true"
    - it: only the ended pods
      code: 'unchanged.includes(ownerOf(pod) ?? "")'
      without: "true"

- file: services/controllers/src/workloads/project/accept.ts
  destroys: the Secrets of versions
  test: services/controllers/src/workloads/project/accept.test.ts
  guards:
    - it: only the Secrets of expired
      code: "isOld(secret) && "
      without: ""
    - it: only the Secrets of expired
      code: "!used.some((one) => isPartOf(secret, one))"
      without: "true"

- file: libs/release/src/revisions.ts
  destroys: the last good revision
  test: libs/release/src/revisions.test.ts
  guards:
    - it: and the last good one
      code: " || one === lastGoodRevision(history)"
      without: ""

- file: services/controllers/src/workloads/project/verify.ts
  destroys: what a version lacks, by declaring it good, and the workloads of omitted tasks
  test: services/controllers/src/workloads/project/verify.test.ts
  guards:
    - it: only the workloads of omitted tasks
      code: "omittedAmong(live.members, release)"
      without: live.members
    - it: the outcome of a workload
      code: "release.stamps?.[idOf(workload)] === stamp(workload)"
      without: "true"
    - it: the outcome of a workload
      code: "unproven.length === 0"
      without: "true"

- file: services/controllers/src/workloads/project/failure.ts
  destroys: the link between a service and its data
  test: services/controllers/src/workloads/project/failure.test.ts
  guards:
    - it: from its data
      code: "obstacles.length > 0"
      without: "false"

- file: services/controllers/src/workloads/project/members.ts
  destroys: any member
  test: test/guards/releases.component.test.ts
  guards:
    - it: deletes no later object
      code: "preconditions: { uid }, "
      without: ""

- file: libs/release/src/planner.ts
  destroys: objects with a changed immutable field
  test: test/guards/releases.component.test.ts
  guards:
    - it: replaces no claim
      code: "!isClaim(object)"
      without: "true"

- file: libs/release/src/deletions.ts
  destroys: the members of a project that is removed
  test: services/controllers/src/workloads/project/remove.test.ts
  guards:
    - it: only the requested claims
      code: deleteVolumes.includes(object.metadata.uid!)
      without: "true"
    - it: only the requested claims
      code: "!spared.includes(one)"
      without: "true"
    - it: only the requested claims
      code: isConverted({ object })
      without: "true"

- file: services/controllers/src/workloads/project/remove.ts
  destroys: a project's history
  test: services/controllers/src/workloads/project/remove.test.ts
  guards:
    - it: no version of a later apply
      code: secrets.filter(isEarlier)
      without: secrets
    - it: the history while a skipped service
      code: "hasOthers ? [] :"
      without: "false ? [] :"

- file: services/apiserver/src/admission/projects.ts
  destroys: claims, by a removal that inherits them from an earlier request
  test: test/guards/revisions.component.test.ts
  guards:
    - it: inherits no request to delete a volume
      code: '"objects", "remove"]'
      without: '"objects"]'

- file: services/cli/src/projects/project/remove.ts
  destroys: a project's origins
  test: test/guards/releases.component.test.ts
  guards:
    - it: a volume after down
      code: "kept.length + undeclared.length === 0"
      without: "true"

- file: services/cli/src/projects/project/origin.ts
  destroys: the services and volumes of another folder of the same name
  test: test/guards/releases.component.test.ts
  guards:
    - it: a volume after down
      code: "rival === undefined || !isNamedByFolder"
      without: "true"
    - it: an anonymous volume after down
      code: "volumeUsers(one) ?? []"
      without: "[]"

- file: services/apiserver/src/admission/projects.ts
  destroys: claims and orphans, by the options of an earlier request
  test: services/apiserver/src/admission/projects.test.ts
  guards:
    - it: inherits no option
      code: "withoutLeftovers(spec, before)"
      without: "spec"
