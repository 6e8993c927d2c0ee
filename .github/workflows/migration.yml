# Packs a pull request's files and dependencies, for copies.yml to try its migration. This runs the pull request's code, so it has no
# secrets and no write access. Does nothing until the repository variable COPIES_STACK names a stack with `copies`.
name: Migration
on: pull_request
permissions:
  contents: read
jobs:
  pack:
    if: vars.COPIES_STACK != '' && github.event.pull_request.head.repo.full_name == github.repository
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 24
      # The migration will have no network, so install here all that it needs.
      - run: npm ci
      - run: tar --create --exclude=./.git --file "$RUNNER_TEMP/migration.tar" .
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: migration
          path: ${{ runner.temp }}/migration.tar
          retention-days: 1
