# A tag such as v0.3.0 makes a draft release with the Debian packages, the archives and the image, for amd64 and arm64.
# publish.yml pushes the image when that draft is published.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - name: The tag is the version in CMakeLists.txt
        run: |
          version=$(sed -n 's/^project(bellhop VERSION \([0-9.]*\) .*/\1/p' CMakeLists.txt)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::the tag is $GITHUB_REF_NAME, but CMakeLists.txt has version $version"
            exit 1
          fi

  package:
    needs: version
    strategy:
      matrix:
        debian: [12, 13]
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    container: debian:${{ matrix.debian }}
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
      - run: JOBS=4 deploy/package
      - name: Name the file after its Debian
        run: |
          mkdir out
          for file in build/package/bellhop_*.deb; do
            cp "$file" "out/$(basename "$file" .deb)_debian${{ matrix.debian }}.deb"
          done
      - uses: actions/upload-artifact@v4
        with:
          name: bellhop-package-${{ matrix.debian }}-${{ matrix.runner }}
          path: out/*.deb

  archive:
    needs: version
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v4
      - run: JOBS=4 deploy/archive
      - name: It starts outside the Debian that built it
        run: |
          tar -C "$RUNNER_TEMP" --strip-components=1 -xzf build/archive/bellhop-*.tar.gz
          "$RUNNER_TEMP/bin/bellhop" --version
      - uses: actions/upload-artifact@v4
        with:
          name: bellhop-archive-${{ matrix.runner }}
          path: build/archive/*.tar.gz

  image:
    needs: version
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - uses: docker/setup-qemu-action@v3
      - uses: docker/setup-buildx-action@v3
      - name: Build for both architectures
        run: |
          version=${GITHUB_REF_NAME#v}
          docker buildx build --platform linux/amd64,linux/arm64 --tag "bellhop:$version" \
            --build-arg "BELLHOP_VERSION=$version" --build-arg "BELLHOP_COMMIT=$GITHUB_SHA" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
            --output "type=oci,dest=bellhop_${version}_image.tar" .
      - uses: actions/upload-artifact@v4
        with:
          name: bellhop-image
          path: bellhop_*_image.tar

  release:
    needs: [package, archive, image]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          pattern: bellhop-*
          merge-multiple: true
      - run: |
          sha256sum bellhop[-_]* >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag \
            --title "bellhop ${GITHUB_REF_NAME#v}" --notes "CHANGELOG.md says what is new." bellhop[-_]* SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
