# When a draft of release.yml is published, its image goes to this repository's registry. Nothing is built again.
name: Publish the image

on:
  release:
    types: [published]

permissions:
  contents: read
  packages: write
  id-token: write
  attestations: write

jobs:
  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    env:
      GH_TOKEN: ${{ github.token }}
      TAG: ${{ github.event.release.tag_name }}
      REGISTRY_AUTH_FILE: /tmp/registry-auth.json
    steps:
      - uses: actions/checkout@v7
      - run: gh release download "$TAG" --pattern '*_image.tar' --pattern SHA256SUMS --dir build/files
      - run: buildah login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<<"$GH_TOKEN"
      - id: push
        run: |
          tags=("${TAG#v}")
          # Without a tag, gh shows the latest release, which is never a pre-release. At first there is none.
          if [ "$(gh release view --json tagName --jq .tagName)" = "$TAG" ]; then tags+=(latest); fi
          deploy/release/push-image "$GITHUB_REPOSITORY" "${TAG#v}" build/files "${tags[@]}" >>"$GITHUB_OUTPUT"
      # A private repository could attest only with GitHub Enterprise Cloud.
      - if: ${{ !github.event.repository.private }}
        uses: actions/attest@v4
        with:
          subject-name: ${{ steps.push.outputs.name }}
          subject-digest: ${{ steps.push.outputs.digest }}
