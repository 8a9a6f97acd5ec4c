# When a draft of release.yml is published, its image goes to this repository's registry. Nothing is built again.
name: Publish the image

on:
  release:
    types: [published]

permissions:
  contents: read
  packages: write

jobs:
  image:
    runs-on: ubuntu-24.04
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
      TAG: ${{ github.event.release.tag_name }}
    steps:
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends skopeo
      - name: Download the release's image
        run: |
          gh release download "$TAG" --pattern "bellhop_${TAG#v}_image.tar" --pattern SHA256SUMS
          sha256sum --check --ignore-missing SHA256SUMS
      - name: Push both architectures
        run: |
          skopeo login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          push() { skopeo copy --all "oci-archive:bellhop_${TAG#v}_image.tar" "docker://ghcr.io/${GH_REPO,,}:$1"; }
          push "${TAG#v}"
          # Without a tag, gh shows the latest release, which is never a pre-release.
          if [ "$(gh release view --json tagName --jq .tagName)" = "$TAG" ]; then push latest; fi
