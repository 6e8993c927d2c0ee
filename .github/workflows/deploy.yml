# Runs `up` after a merge, on the Docker host itself: a self-hosted runner with the label `postgres-cluster`.
# Does nothing until the repository variable STACKS lists the stacks to deploy, such as ["quorum"].
# WARNING: whoever can open a pull request can take over that runner. Read docs/how-to/pull-requests.md first.
name: Deploy
on:
  push:
    branches: [main]
permissions:
  contents: read
concurrency:
  group: deploy # one deployment at a time; if several merges are waiting, only the newest is deployed
jobs:
  up:
    if: vars.STACKS != ''
    runs-on: [self-hosted, postgres-cluster]
    strategy:
      matrix:
        stack: ${{ fromJSON(vars.STACKS) }}
      max-parallel: 1
      fail-fast: false
    steps:
      # `checkout` may delete everything in the checkout, even with `clean: false`. So Pulumi's state and the passphrase are
      # kept in the runner's home, and linked into the checkout. This step moves them there if they are still in the checkout.
      - name: Keep state and passphrase
        run: |
          install -d -m 700 ~/.postgres-cluster
          for folder in .pulumi-state .postgres-cluster; do
            if [ -d $folder ] && [ ! -L $folder ]; then mv -T $folder ~/.postgres-cluster/$folder; fi
          done
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          clean: false # keeps node_modules
          persist-credentials: false
      - name: Link state and passphrase
        run: |
          for folder in .pulumi-state .postgres-cluster; do
            install -d -m 700 ~/.postgres-cluster/$folder
            ln -sfn ~/.postgres-cluster/$folder $folder
          done
      - run: npm run up -- --stack "$STACK" --yes
        env:
          STACK: ${{ matrix.stack }}
