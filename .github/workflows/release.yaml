# Publishes a release when its tag is pushed. deploy/release/README.md lists the settings that it needs.
# Only `publish` has secrets, and it runs no code of this repository or of its npm packages.
name: release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]

permissions: {}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions: { contents: read }
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false, fetch-depth: 0 }
      - run: sudo .ci/run

  build:
    runs-on: ubuntu-24.04
    # The built-in images contain Debian's busybox.
    container: debian:12
    timeout-minutes: 30
    permissions: { contents: read }
    steps:
      - run: |
          apt-get update && apt-get install -y --no-install-recommends ca-certificates git
          git config --global safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - run: ./tri dev release --out "$RUNNER_TEMP/release"
      - name: Check that the tag is the version
        run: ls "$RUNNER_TEMP/release/trireme-${GITHUB_REF_NAME#v}.tgz"
      - uses: actions/upload-artifact@v6
        with: { name: release, path: "${{ runner.temp }}/release", compression-level: 0 }

  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions: { contents: write }
    steps:
      - uses: actions/download-artifact@v7
        with: { name: release }
      - name: Sign
        env:
          SIGNING_KEY: ${{ secrets.RELEASE_SIGNING_KEY }}
          PUBLIC_KEY: ${{ vars.RELEASE_PUBLIC_KEY }}
        run: |
          sha256sum --check --quiet SHA256SUMS
          (umask 077 && echo "$SIGNING_KEY" >"$RUNNER_TEMP/key")
          ssh-keygen -q -Y sign -n trireme-release -f "$RUNNER_TEMP/key" SHA256SUMS
          rm "$RUNNER_TEMP/key"
          echo "trireme $PUBLIC_KEY" >"$RUNNER_TEMP/signers"
          ssh-keygen -Y verify -f "$RUNNER_TEMP/signers" -I trireme -n trireme-release -s SHA256SUMS.sig <SHA256SUMS
      - name: Upload the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: >-
          gh release create "$GITHUB_REF_NAME" ./* --repo "$GITHUB_REPOSITORY" --verify-tag
          --prerelease=${{ contains(github.ref_name, '-') }} --notes "CHANGELOG.md lists the changes."
      - name: Upload the npm packages
        env:
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
          TAG: ${{ contains(github.ref_name, '-') && 'next' || 'latest' }}
        run: |
          npm config set //registry.npmjs.org/:_authToken "$NPM_TOKEN"
          for file in ./*.tgz; do npm publish "$file" --ignore-scripts --access public --tag "$TAG"; done

  image:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions: { packages: write }
    steps:
      - uses: actions/download-artifact@v7
        with: { name: release }
      - name: Build the image of the driver docker
        run: |
          tar -xzf trireme-*-linux-amd64.tar.gz
          built=$(TRIREME_ROOT=$PWD/trireme trireme/node trireme/.build/docker.mjs image trireme)
          docker tag "$built" built
      - name: Upload the image
        env:
          TOKEN: ${{ github.token }}
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker tag built "$image"
          docker push "$image"
