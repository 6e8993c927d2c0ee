name: Checks
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # the commit count chooses the shard, and tests check out released versions
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 24
      - run: go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
      - name: Run .ci/run as root, which simulated hosts need
        run: |
          docker pull postgres:15
          sudo chown -R root:root .
          sudo -H env "PATH=$PATH" TEST_PGDG=1 .ci/run
