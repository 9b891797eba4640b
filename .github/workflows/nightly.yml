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
          node-version: 24
          cache: npm
      - run: npm ci
      # Each run has its own range of seeds, and a rerun repeats that range.
      - name: Simulate fresh seeds
        run: |
          first=$((GITHUB_RUN_NUMBER * 100000))
          last=$((first + 99999))
          npm run sim -- --seeds "$first-$last" --minutes 120

  planted-bugs:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 24
          cache: npm
      - run: npm ci
      - run: npm run sim -- --bugs --rare-seeds 50
