# Deploys a compose project with Trireme. The guide "Deploy from CI" creates its three users.
#
# 1. Set PROJECT below.
# 2. Commit the client trireme-VERSION.tgz, and the variables of your compose file in preview.env, staging.env and
#    production.env. Passwords belong in `tri secret set`, once for each project.
# 3. In the repository's settings, create the environments preview, staging and production. Give each its own
#    kubeconfig as the secret DEPLOY_KUBECONFIG. Never store one as a secret of the repository, which every branch
#    can read. GitHub Free has no environments for private repositories, so do not use this workflow there.
# 4. Restrict staging and production to the branch main. Otherwise, any branch can read their secrets.
#    To approve each release, give production a required reviewer.
#
# Three previews can exist at once. The cluster setting clones.max-per-project changes that.
name: deploy

on:
  push:
    branches: [main]
  # Never use pull_request_target, which would give the secret to the code of forks.
  pull_request:
    types: [opened, reopened, synchronize, closed]

permissions: { contents: read }

env:
  PROJECT: shop

jobs:
  staging:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    environment: staging
    concurrency: staging
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false }
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with: { node-version: 26, package-manager-cache: false }
      - name: Set up tri
        env:
          DEPLOY_KUBECONFIG: ${{ secrets.DEPLOY_KUBECONFIG }}
        run: |
          npm install --global --ignore-scripts ./trireme-[0-9]*.tgz
          (umask 077 && echo "${DEPLOY_KUBECONFIG:?}" >"$RUNNER_TEMP/kubeconfig")
          echo "KUBECONFIG=$RUNNER_TEMP/kubeconfig" >>"$GITHUB_ENV"
      - run: tri apply -p "$PROJECT-staging" --env-file staging.env
      # Add your tests of staging here.

  production:
    needs: staging
    runs-on: ubuntu-24.04
    environment: production
    concurrency: production
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false }
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with: { node-version: 26, package-manager-cache: false }
      - name: Set up tri
        env:
          DEPLOY_KUBECONFIG: ${{ secrets.DEPLOY_KUBECONFIG }}
        run: |
          npm install --global --ignore-scripts ./trireme-[0-9]*.tgz
          (umask 077 && echo "${DEPLOY_KUBECONFIG:?}" >"$RUNNER_TEMP/kubeconfig")
          echo "KUBECONFIG=$RUNNER_TEMP/kubeconfig" >>"$GITHUB_ENV"
      # Fails if a later push has replaced staging's release.
      - run: tri apply -p "$PROJECT" --env-file production.env --images-from "$PROJECT-staging"

  # Previews have their own project, so that a branch cannot change the images that production gets from staging.
  preview:
    # Forks and Dependabot get no secrets.
    if: >-
      github.event.pull_request.head.repo.full_name == github.repository &&
      github.event.pull_request.user.login != 'dependabot[bot]'
    runs-on: ubuntu-24.04
    environment: preview
    concurrency: preview-${{ github.event.number }}
    env:
      NUMBER: ${{ github.event.number }}
      COMPOSE_ENV_FILES: preview.env
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false }
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with: { node-version: 26, package-manager-cache: false }
      - name: Set up tri
        env:
          DEPLOY_KUBECONFIG: ${{ secrets.DEPLOY_KUBECONFIG }}
        run: |
          npm install --global --ignore-scripts ./trireme-[0-9]*.tgz
          (umask 077 && echo "${DEPLOY_KUBECONFIG:?}" >"$RUNNER_TEMP/kubeconfig")
          echo "KUBECONFIG=$RUNNER_TEMP/kubeconfig" >>"$GITHUB_ENV"
      - if: github.event.action != 'closed'
        run: tri clone "$PROJECT-preview" "$PROJECT-preview-$NUMBER" -f compose.yaml --ttl 3d
      - if: github.event.action == 'closed'
        run: tri delete projectclone "$PROJECT-preview-$NUMBER" -n "$PROJECT-preview" --ignore-not-found
