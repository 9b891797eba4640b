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
    strategy:
      fail-fast: false
      matrix:
        part: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
      - uses: actions/setup-node@v5
        with:
          node-version-file: .node-version
          cache: npm
      - run: npm ci
      - uses: mamba-org/setup-micromamba@v2
      # Some tests need root, for namespaces and mounts.
      - run: sudo apt-get install --yes debian-archive-keyring
      - run: sudo env "PATH=$PATH" test/install-peers.sh all
      - run: |
          sudo chown -R root: .
          sudo env "PATH=$PATH" npm run suite -- all --shard ${{ matrix.part }}/4
