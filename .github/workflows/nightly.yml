name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  seeds:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version-file: .node-version
          cache: npm
      - run: npm ci
      # Each run has its own range of seeds, and a rerun repeats that range.
      - name: Simulate fresh seeds
        run: |
          first=$((GITHUB_RUN_NUMBER * 100000))
          last=$((first + 99999))
          status=0
          npm run sim -- --seeds "$first-$last" --minutes 110 --keep-going || status=1
          npm run sim -- --seeds "$first-$last" --minutes 10 --keep-going --procedures || status=1
          exit $status

  all:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # The tests need Debian's packages, and root for namespaces and mounts.
    container:
      image: node:26-bookworm
      options: --privileged --init
    strategy:
      fail-fast: false
      matrix:
        part: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
      - uses: mamba-org/setup-micromamba@v2
      - run: |
          chown -R root: .
          npm ci
          test/install-peers.sh all
          npm run suite -- all --shard ${{ matrix.part }}/4
