# A manual run is a rehearsal: it runs CI, builds and tries all files of a release, and publishes nothing.
# A tag such as v0.10.0 or v0.10.0-rc.1 also makes the draft of a release. publish.yml continues when you publish it.
# The logic is in deploy/release/, and CONTRIBUTING.md has the procedure.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

concurrency: release-${{ github.ref }}

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      kind: ${{ steps.plan.outputs.kind }}
      version: ${{ steps.plan.outputs.version }}
    steps:
      - uses: actions/checkout@v7
      - id: plan
        run: deploy/release/plan ${TAG:+"$TAG"} >>"$GITHUB_OUTPUT"
        env:
          # A manual run is a rehearsal even if it is started on a tag.
          TAG: ${{ github.event_name == 'push' && github.ref_name || '' }}

  ci:
    needs: plan
    uses: ./.github/workflows/ci.yml

  package:
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        debian: [12, 13]
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    container: debian:${{ matrix.debian }}
    steps:
      # Without git, the checkout would be a tarball, and the program would not know its commit.
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: deploy/toolchain
      - run: JOBS=$(nproc) deploy/release/build package "$GITHUB_REPOSITORY" "$VERSION" build/files
        env:
          VERSION: ${{ needs.plan.outputs.version }}
      - uses: actions/upload-artifact@v7
        with:
          name: part-package-${{ matrix.debian }}-${{ matrix.runner }}
          path: build/files
          if-no-files-found: error
          overwrite: true

  build:
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        kind: [archive, image]
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - run: JOBS=$(nproc) deploy/release/build ${{ matrix.kind }} "$GITHUB_REPOSITORY" "$VERSION" build/files
        env:
          VERSION: ${{ needs.plan.outputs.version }}
      - uses: actions/upload-artifact@v7
        with:
          name: part-${{ matrix.kind }}-${{ matrix.runner }}
          path: build/files
          if-no-files-found: error
          overwrite: true

  # The runner has helm, kubectl and buildah.
  assemble:
    needs: [plan, package, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    env:
      VERSION: ${{ needs.plan.outputs.version }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          pattern: part-*
          merge-multiple: true
          path: build/files
      - run: deploy/release/assemble "$GITHUB_REPOSITORY" "$VERSION" build/files
      - name: Rehearse the push of the image, into a folder
        run: deploy/release/push-image "$GITHUB_REPOSITORY" "$VERSION" build/files "dir:$RUNNER_TEMP/image"
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: build/files
          overwrite: true

  smoke:
    needs: assemble
    strategy:
      fail-fast: false
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    services:
      rabbitmq:
        image: rabbitmq:4.3
        ports: ["5672:5672"]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: build/files
      - run: rm build/files/{bellhop-dbgsym_*,*.debug} # debug symbols cannot be run
      - run: deploy/release/smoke amqp://guest:guest@127.0.0.1:5672 build/files/*${{ matrix.architecture }}*

  draft:
    needs: [plan, ci, smoke]
    if: needs.plan.outputs.kind != 'rehearsal'
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: build/files
      # A private repository could attest only with GitHub Enterprise Cloud.
      - if: ${{ !github.event.repository.private }}
        uses: actions/attest@v4
        with:
          subject-checksums: build/files/SHA256SUMS
      - run: deploy/release/draft "$GITHUB_REPOSITORY" "$VERSION" build/files
        env:
          VERSION: ${{ needs.plan.outputs.version }}
          GH_TOKEN: ${{ github.token }}
