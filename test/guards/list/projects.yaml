- file: services/cli/src/projects/project/remove.ts
  destroys: a project's claims and namespace
  test: test/guards/commands.component.test.ts
  guards:
    - it: deletes volumes and their namespace only
      code: "volumes ? [] :"
      without: "true ? [] :"
    - it: keeps an external volume
      code: "!isExternalVolume(one, objects)"
      without: "true"
    - it: keeps an external volume
      code: "isConverted(one) ||"
      without: "true ||"
    - it: keeps an external volume
      code: other !== undefined
      without: "false"
    - it: changes nothing in a dry run
      code: "!deletion.dryRun && "
      without: ""
    - it: deletes the volumes of manifests
      code: "hasClaims || "
      without: ""

- file: libs/release/src/plan.ts
  destroys: claims that have left the compose file
  test: test/guards/commands.component.test.ts
  guards:
    - it: deletes an unused volume only
      code: request.deletesVolumes
      without: "true"

- file: libs/compose/src/deployed/members.ts
  destroys: claims that have left the compose file
  test: libs/compose/src/deployed/members.test.ts
  guards:
    - it: declares as external
      code: " || isExternalVolume(one, desired)"
      without: ""
    - it: inactive services and their volumes
      code: "!kept.includes(one.object)"
      without: "true"

- file: libs/compose/src/deployed/members.ts
  destroys: the claims of a kept service's replicas
  test: test/guards/commands.component.test.ts
  guards:
    - it: keeps the volumes of an orphan's replicas
      code: name.startsWith(one)
      without: "false"

- file: libs/compose/src/convert/storage/data-checks.ts
  destroys: the link between a service and its data
  test: test/guards/commands.component.test.ts
  guards:
    - it: refuses a renamed volume
      code: checkClaimsStay(context, service);
      without: ""

- file: libs/compose/src/convert/existing.ts
  destroys: the link between a claim and its folder
  test: test/guards/commands.component.test.ts
  guards:
    - it: a mounted file return
      code: "!lacksFolderVolume(claim, storage)"
      without: "true"

- file: libs/release/src/rollback-data.ts
  destroys: the link between a service and its data
  test: test/guards/commands.component.test.ts
  guards:
    - it: rolls back only as advised
      code: new Set(risks)
      without: "[]"

- file: services/cli/src/commands/change/delete.ts
  destroys: any object
  test: test/guards/commands.component.test.ts
  guards:
    - it: deletes the volumes of manifests
      code: options.isDown && !options.volumes
      without: "false"
    - it: guesses neither
      code: isBulk !== (name === undefined)
      without: "false"
    - it: guesses neither
      code: found[0]?.object.metadata.namespace === scope.namespace
      without: "true"

- file: services/cli/src/kubectl/objects/delete.ts
  destroys: any object
  test: test/guards/commands.component.test.ts
  guards:
    - it: changes nothing in a dry run
      code: if (!dryRun)
      without: ""
    - it: created again
      code: ", preconditions: { uid }"
      without: ""

- file: services/cli/src/commands/team/secret.ts
  destroys: a secret
  test: test/guards/commands.component.test.ts
  guards:
    - it: a secret in use
      code: user !== undefined && !force
      without: "false"

- file: libs/release/src/secrets.ts
  destroys: a secret
  test: libs/release/src/secrets.test.ts
  guards:
    - it: keeps the other secrets
      code: Object.keys(data).length === 1
      without: "true"
    - it: finds the pod that uses
      code: "[...referencesOf(pod)].some(isOfSecret)"
      without: "false"

- file: services/cli/src/kubectl/history/select.ts
  destroys: a claim or namespace, by the undo of its creation
  test: test/guards/commands.component.test.ts
  guards:
    - it: undo deletes a claim only
      code: "!CONTAINERS.has(change.object.resource)"
      without: "true"

- file: services/cli/src/commands/inspect/history.ts
  destroys: any object, by an undo
  test: test/guards/commands.component.test.ts
  guards:
    - it: undo deletes a claim only
      code: "!options.yes"
      without: "false"
    - it: undo deletes a claim only
      code: if (options.dryRun) return;
      without: ""

- file: libs/history/src/undo/plan.ts
  destroys: a namespace, by the undo of its creation
  test: services/apiserver/src/history/undo.component.test.ts
  guards:
    - it: no Namespace with a claim
      code: if (claim !== undefined) return claim;
      without: ""
    - it: no Namespace with content
      code: content === undefined
      without: "true"

- file: libs/history/src/undo/project.ts
  destroys: a later release, or the access to its data
  test: test/guards/undo.component.test.ts
  guards:
    - it: overwrites no later release
      code: "!isLatest && !isBack"
      without: "false"
    - it: hides no data
      code: problems.length > 0
      without: "false"

- file: libs/history/src/undo/state.ts
  destroys: the claims that an earlier spec has named
  test: test/guards/undo.component.test.ts
  guards:
    - it: a release that deletes no volume
      code: '"deleteVolumes",'
      without: ""

- file: libs/history/src/undo/restore.ts
  destroys: the name of a deleted claim, by a release that creates an empty one
  test: test/guards/undo.component.test.ts
  guards:
    - it: starts no release without the claims
      code: kind === "Project" && isNear
      without: "false"

- file: libs/history/src/undo/run.ts
  destroys: a later change of an object
  test: services/apiserver/src/history/undo.component.test.ts
  guards:
    - it: also one after the plan
      code: driftOf(step.current!, live).length > 0
      without: "false"

- file: services/cli/src/projects/project/fill.ts
  destroys: the files of a volume, by a copy of a local folder
  test: services/cli/src/projects/project/fill.test.ts
  guards:
    - it: never fills an NFS export
      code: names.delete(claim)
      without: void claim
    - it: treats
      code: '?.[MOVE_STATE] === "copying"'
      without: "?.[MOVE_STATE]"
    - it: treats
      code: " && !hasPods"
      without: ""
    - it: treats
      code: isReadOnly === "true" && !hasWriters
      without: isReadOnly === "true"
    - it: treats
      code: isReadOnly === "true"
      without: "true"

- file: libs/compose/src/convert/storage/populate.ts
  destroys: the files of a volume, by those of an image
  test: libs/compose/src/convert/storage/populate.component.test.ts
  guards:
    - it: leaves the volume unchanged
      code: then continue; fi
      without: then :; fi
    - it: the files that the service has added
      code: busybox cp -afu "$old." "$new"
      without: ""

- file: libs/release/src/plan.ts
  destroys: data that a release from the web interface would detach, or open twice
  test: libs/release/src/plan.test.ts
  guards:
    - it: stops a renamed database
      code: "conflict ? [conflict] : []"
      without: "[]"
    - it: stops a rollback to a volume that was deleted
      code: "rollbackProblems(members, { revision, version })"
      without: "[]"
    - it: detects a plan that is out of date
      code: "jsonEqual(stepsOf(reviewed), stepsOf(fresh))"
      without: "true"

- file: services/cli/src/projects/project/fill.ts
  destroys: the copy of a read-only folder
  test: test/guards/commands.component.test.ts
  guards:
    - it: by an empty one
      code: " || found.isEmpty) return"
      without: ") return"

- file: libs/contracts/src/volumes/folder-owners.ts
  destroys: the data in a folder of the machine, by a second project that writes it
  test: test/guards/folders.component.test.ts
  guards:
    - it: its parents, its parts and links
      code: " || theirs.startsWith(ours)"
      without: ""
    - it: for a project that is down
      code: annotations?.[EXCLUSIVE_FOLDER] === "true"
      without: annotations?.[EXCLUSIVE_FOLDER] === "never"

- file: services/apiserver/src/admission/folder-owners.ts
  destroys: the data in a folder of the machine, by a second project that writes it
  test: test/guards/folders.component.test.ts
  guards:
    - it: from a client of any version
      code: "!== folder.project) return [folder]"
      without: "!== folder.project) return []"
    - it: undoes a handover only once
      code: isSameClaim || isHeld(before.volume)
      without: "true"
    - it: only warns two projects that share one already
      code: isUndo === true
      without: "false"

- file: libs/release/src/prepare/folder-owners.ts
  destroys: the data in a folder of the machine, by a second project that writes it
  test: test/guards/folders.component.test.ts
  guards:
    - it: only warns two projects that share one already
      code: " && writesClaim(objectsOf(own.project), own.claim)"
      without: ""
    - it: no later writer or database
      code: "(!folder.isExclusive || isExclusiveFolder(own, objectsOf)) && "
      without: ""

- file: libs/release/src/prepare/volumes.ts
  destroys: the new PersistentVolumes of folders that another project has taken meanwhile
  test: test/guards/folders.component.test.ts
  guards:
    - it: at most one of two projects
      code: checkFolderOwners(api, own, realPath)
      without: Promise.resolve()

- file: services/cli/src/projects/project/storage.ts
  destroys: the PersistentVolumes of folders
  test: test/guards/commands.component.test.ts
  guards:
    - it: a forged claim names
      code: volume.metadata.labels?.[PART_OF_LABEL] !== project
      without: "false"

- file: services/cli/src/projects/volumes/import-scripts.ts
  destroys: the files of a volume, by a copy of a local folder
  test: services/cli/src/projects/volumes/import-scripts.component.test.ts
  guards:
    - it: a hidden file as data
      code: ls -A
      without: ls
    - it: without its last entry
      code: " && [ -e ${STAGING}/new/complete ]"
      without: ""

- file: services/cli/src/projects/move/two-passes.ts
  destroys: the last changes of a site that moves from Docker, by reusing older content
  test: services/cli/src/projects/move/two-passes.component.test.ts
  guards:
    - it: in the second of its first copy
      code: "ctime < Number(now) - SETTLED_SECONDS && "
      without: ""
    - it: a page that a mapping had changed
      code: "sync -f .; "
      without: ""
    - it: had another's name
      code: "isIntact && "
      without: ""
    - it: changes during the last pass
      code: (await reader.line()) !== stamp
      without: (await reader.line()) === ""

- file: libs/release/src/undeclared.ts
  destroys: the services and volumes of another file with the same project name
  test: test/guards/commands.component.test.ts
  guards:
    - it: removes other services and their volumes only
      code: "used.includes(one.object) || "
      without: ""
    - it: a project that is down
      code: declared.volumes.includes(source)
      without: "true"
    - it: a project that is down
      code: users?.some((name) => declared.services.includes(name))
      without: undefined
    - it: starts no second service
      code: next === undefined
      without: "true"

- file: services/apiserver/src/compose/requests.ts
  destroys: the claims of a project that a client of gRPC removes
  test: test/protos/deploy-manifests.component.test.ts
  guards:
    - it: with its volumes only on request
      code: "deletesVolumes ? volumes"
      without: "true ? volumes"
    - it: a StatefulSet that would delete its claims
      code: owners.length > 0
      without: "false"

- file: libs/release/src/prepare/manifests.ts
  destroys: objects that a manifest has taken over, and the claims of a StatefulSet
  test: test/protos/deploy-manifests.component.test.ts
  guards:
    - it: a workload that it has taken over
      code: "isTakenOver || "
      without: ""
    - it: a StatefulSet that would delete its claims
      code: " || ownsClaims(object)"
      without: ""

- file: services/cli/src/projects/move/cutover.ts
  destroys: the copy of a failed move, and files that Docker and the cluster share
  test: services/cli/src/projects/move/cutover.test.ts
  guards:
    - it: only while no release uses it
      code: await steps.mark("unconfirmed");
      without: ""
    - it: only while no release uses it
      code: await steps.withdraw();
      without: ""
    - it: never runs both sides
      code: isAlone || !steps.sharesFiles
      without: "true"
    - it: has taken the lock over
      code: hasCode(error, "Conflict")
      without: "false"

- file: services/cli/src/projects/project/move-out.ts
  destroys: the data in Docker's volumes and folders
  test: services/cli/src/projects/project/move.test.ts
  guards:
    - it: only on request
      code: "!options.replace"
      without: "false"
    - it: never replaces the project's folder
      code: " && mayReplace(data, containers)"
      without: ""
    - it: as a destination
      code: isMovedMount(file, labelOf(one, "service"), mount)
      without: "true"
