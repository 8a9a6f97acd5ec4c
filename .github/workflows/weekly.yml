name: Weekly

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        run: echo "jobs=$(.ci/weekly --list)" >>"$GITHUB_OUTPUT"

  # GitHub ends a job after six hours, so each job of .ci/weekly gets a runner of its own.
  test:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        job: ${{ fromJSON(needs.list.outputs.jobs) }}
    name: ${{ matrix.job }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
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
    steps:
      # Without git, the checkout would be a tarball; the tests clone it, and build the last release from its history.
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory '*'
      # For the toolchain, Kubernetes, MinIO, otel-tui and the newest libraries, which come from conda-forge.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: deploy/toolchain
      - run: .ci/weekly ${{ matrix.job }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: platform-logs-${{ matrix.job }}
          path: build/platforms
          if-no-files-found: ignore
          overwrite: true
