# Runs all tests, and covers what a machine with restricted network access cannot: Pulumi's official CLI and plugins, PostgreSQL from PGDG,
# Docker 28 and 29 with cgroup v2, and arm64. The schedule applies only if the repository variable NIGHTLY is "true":
# a private copy of this repository would pay for many hours each night.
name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    name: ${{ matrix.runner }}, shard ${{ matrix.shard }}
    if: vars.NIGHTLY == 'true' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, ubuntu-26.04]
        shard: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    env:
      SHARD: ${{ matrix.shard }}
      # A different sequence of random faults each night. The test prints its seed.
      TEST_SEED: ${{ github.run_number }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # the takeover tests check out released versions
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 24
      - name: The Engine uses cgroup v2, under which `nodes/memory` then runs
        run: test "$(docker info --format '{{.CgroupVersion}}')" = 2
      - name: The newest runner has at least Docker 29
        if: matrix.runner == 'ubuntu-26.04'
        run: test "$(docker version --format '{{.Server.Version}}' | cut -d . -f 1)" -ge 29
      - name: Let root use the checkout, since simulated hosts need root
        run: sudo chown -R root:root .
      - name: Install Pulumi, and refuse the stand-ins for its plugins
        run: |
          sudo -H env "PATH=$PATH" npm run --silent env
          sudo test ! -e .pulumi-home/stand-ins
      - name: Pull the official image that the import tests read from
        run: docker pull postgres:15
      - name: Run the shard
        run: sudo -H env "PATH=$PATH" TEST_PGDG=1 "TEST_SEED=$TEST_SEED" npm run test:all -- --shard "$SHARD/16"
