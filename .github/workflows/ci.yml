name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # by release.yml

permissions:
  contents: read

concurrency:
  # A called workflow has the name of its caller, so a push does not cancel a rehearsal's run.
  group: ci-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: debian:12
      # test/README.md, "On GitHub", has the reason for each option.
      options: >-
        --privileged --init --cgroupns=host
        --sysctl net.ipv4.ip_unprivileged_port_start=1024 --sysctl net.ipv6.conf.all.disable_ipv6=0
      volumes: [/tmp]
    env:
      JOBS: 4
      XDG_CACHE_HOME: /var/cache
      CCACHE_DIR: /var/cache/ccache
      CCACHE_MAXSIZE: 500M
      CACHED: |
        /var/cache/ccache
        /var/cache/bellhop/tidy
      BELLHOP_TEST_MAY_SKIP: what it has cached|page cache|control group|IPv6|loop devices
    steps:
      # Without git, the checkout would be a tarball; the linters need the history.
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git zstd
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/cache/restore@v6
        with:
          path: ${{ env.CACHED }}
          key: ccache-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: ccache-
      # For the toolchain, MinIO and otel-tui, which come from conda-forge.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: deploy/toolchain
      # Its limit is below the job's, so that the caches are saved even if it runs out of time.
      - run: .ci/run
        timeout-minutes: 160
      - if: ${{ !cancelled() }}
        uses: actions/cache/save@v6
        with:
          path: ${{ env.CACHED }}
          key: ccache-${{ github.run_id }}-${{ github.run_attempt }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: ci-reports
          path: build/ci
          if-no-files-found: ignore
          overwrite: true

  # The README's two commands. On the runner they use its Docker; in the bare image, which has no engine, they use apt.
  ubuntu:
    strategy:
      fail-fast: false
      matrix:
        image: ["", "ubuntu:24.04"]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: ${{ matrix.image }}
      options: --init
    env:
      JOBS: 4
    steps:
      - uses: actions/checkout@v7
      - if: matrix.image != ''
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates
      - if: matrix.image != ''
        uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - if: matrix.image != ''
        run: deploy/toolchain
      - run: deploy/demo
      - run: test/run
      - name: No file in the checkout is root's
        if: matrix.image == ''
        run: test -z "$(find . -user root)"
