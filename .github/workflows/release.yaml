# Publishes a release when its tag is pushed. Each job can be repeated. See deploy/release/publishing.md.
# Only `publish` has a secret. Neither it nor `npm` runs code of this repository or of its npm packages.
name: release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]

permissions: {}

concurrency: release-${{ github.ref }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions: { contents: read }
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false, fetch-depth: 0 }
      - run: sudo .ci/run

  build:
    runs-on: ubuntu-24.04
    # The built-in images contain Debian's busybox.
    container: debian:12
    timeout-minutes: 30
    permissions: { contents: read }
    # Code that runs in `test` can replace the artifact of this name, but not the one with this ID.
    outputs: { artifact: "${{ steps.upload.outputs.artifact-id }}" }
    steps:
      - run: |
          apt-get update && apt-get install -y --no-install-recommends ca-certificates git
          git config --global safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false }
      - run: ./tri dev release --out "$RUNNER_TEMP/release"
      - name: Check that the tag is the version
        run: ls "$RUNNER_TEMP/release/trireme-${GITHUB_REF_NAME#v}.tgz"
      - id: upload
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with: { name: release, path: "${{ runner.temp }}/release", compression-level: 0, overwrite: true }

  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions: { contents: write }
    steps:
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with: { artifact-ids: "${{ needs.build.outputs.artifact }}" }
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
          GH_REPO: ${{ github.repository }}
          PRERELEASE: ${{ contains(github.ref_name, '-') }}
        # The release is a draft until it has all files. After that, a run only checks that it has built the same files.
        run: |
          tag=$GITHUB_REF_NAME
          draft=$(gh release list --json tagName,isDraft --jq '.[] | select(.tagName == env.GITHUB_REF_NAME).isDraft')
          if [ -z "$draft" ]; then
            gh release create "$tag" --draft --verify-tag --prerelease="$PRERELEASE" --notes "See CHANGELOG.md."
          fi
          if [ "$draft" != false ]; then
            gh release upload "$tag" --clobber ./*
            gh release edit "$tag" --draft=false
          fi
          gh release download "$tag" --pattern SHA256SUMS --output - | cmp - SHA256SUMS

  npm:
    needs: [build, publish]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    # npm exchanges the job's identity for a short-lived token.
    permissions: { id-token: write }
    steps:
      # Trusted publishing needs npm 11.5.1 or newer.
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with: { node-version: 26, package-manager-cache: false }
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with: { artifact-ids: "${{ needs.build.outputs.artifact }}" }
      - name: Upload the npm packages
        env:
          TAG: ${{ contains(github.ref_name, '-') && 'next' || 'latest' }}
        run: |
          for file in ./*.tgz; do
            name=$(tar -xzOf "$file" package/package.json | node -p 'JSON.parse(fs.readFileSync(0)).name')
            published=$(npm view "$name@${GITHUB_REF_NAME#v}" dist.shasum || true)
            # npm rejects a version that exists with other content.
            if [ "$published  -" != "$(sha1sum <"$file")" ]; then
              npm publish "$file" --provenance --ignore-scripts --access public --tag "$TAG"
            fi
          done

  image:
    needs: [build, publish]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions: { packages: write }
    steps:
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with: { artifact-ids: "${{ needs.build.outputs.artifact }}" }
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
          docker manifest inspect "$image" >/dev/null || docker push "$image"
