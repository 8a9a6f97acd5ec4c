name: Weekly

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: debian:12
      # The tests enter Debian roots, boot systemd and run containers.
      options: --privileged --init
    env:
      JOBS: 4
      XDG_CACHE_HOME: /var/cache
    steps:
      # Without git, the checkout would be a tarball; the tests clone it, and build earlier releases from its history.
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory '*'
      # For Kubernetes, MinIO, otel-tui and the newest toolchain, which come from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/weekly
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: platform-logs
          path: build/platforms
