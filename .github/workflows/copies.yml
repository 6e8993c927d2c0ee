# Tries the migration of each pull request on a masked copy, deletes that copy when the request closes, and refreshes the base daily.
# The runner executes only code of the default branch. The pull request's code runs in a container that can reach only its copy.
# WARNING: this needs a self-hosted runner with access to Docker. Read docs/how-to/copies.md first.
name: Copies
on:
  workflow_run:
    workflows: [Migration]
    types: [completed]
  pull_request_target:
    types: [closed]
  schedule:
    - cron: "30 4 * * *"
permissions:
  contents: read
concurrency:
  group: copies-${{ github.event.workflow_run.pull_requests[0].number || github.event.pull_request.number || 'base' }}
env:
  STACK: ${{ vars.COPIES_STACK }}
  FOLDER: ${{ vars.CLUSTER_FOLDER || '.' }} # has Pulumi.yaml
  COPY: pr-${{ github.event.workflow_run.pull_requests[0].number || github.event.pull_request.number }}
defaults:
  run:
    working-directory: copies # a checkout of its own: that of deploy.yml has links to the state
jobs:
  try:
    if: >-
      vars.COPIES_STACK != '' && github.event.workflow_run.conclusion == 'success' && github.event.workflow_run.pull_requests[0]
      && github.event.workflow_run.head_repository.full_name == github.repository
    runs-on: [self-hosted, postgres-cluster]
    timeout-minutes: 90
    permissions:
      actions: read
      contents: read
      pull-requests: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          path: copies
          persist-credentials: false
      - run: npm --prefix "$FOLDER" ci
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: migration
          path: ${{ runner.temp }}/artifact
          run-id: ${{ github.event.workflow_run.id }}
          github-token: ${{ github.token }}
      - name: Try the migration
        run: |
          npm --prefix "$FOLDER" run --silent copy -- --stack "$STACK" "$COPY" --try "$COMMAND" --image "$IMAGE" \
            --archive "$RUNNER_TEMP/artifact/migration.tar" --markdown > "$RUNNER_TEMP/migration.md"
        env:
          COMMAND: ${{ vars.COPIES_COMMAND || 'npm run migrate' }}
          IMAGE: ${{ vars.COPIES_IMAGE || 'node:24' }}
      - name: Post the report
        if: ${{ !cancelled() }}
        run: |
          [ -s "$RUNNER_TEMP/migration.md" ] || echo "⚠️ **The migration was not tried.** See the log of the workflow Copies." > "$RUNNER_TEMP/migration.md"
          npm --prefix "$FOLDER" run comment -- --topic migration --file "$RUNNER_TEMP/migration.md" --head "$OWNER:$BRANCH"
        env:
          GITHUB_TOKEN: ${{ github.token }}
          OWNER: ${{ github.repository_owner }}
          BRANCH: ${{ github.event.workflow_run.head_branch }}
  delete:
    if: vars.COPIES_STACK != '' && github.event.pull_request.head.repo.full_name == github.repository
    runs-on: [self-hosted, postgres-cluster]
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          ref: ${{ github.event.repository.default_branch }}
          path: copies
          persist-credentials: false
      - run: npm --prefix "$FOLDER" ci
      - run: npm --prefix "$FOLDER" run copy -- --stack "$STACK" "$COPY" --delete
  refresh:
    if: vars.COPIES_STACK != '' && github.event_name == 'schedule'
    runs-on: [self-hosted, postgres-cluster]
    timeout-minutes: 1380
    permissions:
      contents: read
      pull-requests: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          path: copies
          persist-credentials: false
      - run: npm --prefix "$FOLDER" ci
      # GitHub may block `pull_request_target`, as it does by default in public repositories.
      - name: Delete the copies of closed pull requests
        run: |
          copies=$(npm --prefix "$FOLDER" run --silent copy -- --stack "$STACK")
          for number in $(echo "$copies" | sed -n 's/^ *pr-\([0-9][0-9]*\) .*/\1/p'); do
            request=$(curl -sS --max-time 60 -H "Authorization: Bearer $GITHUB_TOKEN" "$GITHUB_API_URL/repos/$GITHUB_REPOSITORY/pulls/$number")
            [ "$(echo "$request" | node -p 'JSON.parse(fs.readFileSync(0)).state')" = closed ] || continue
            npm --prefix "$FOLDER" run copy -- --stack "$STACK" "pr-$number" --delete
          done
        env:
          GITHUB_TOKEN: ${{ github.token }}
      - if: ${{ !cancelled() }}
        run: npm --prefix "$FOLDER" run copy -- --stack "$STACK" --refresh
