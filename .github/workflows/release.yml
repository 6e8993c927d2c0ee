# Publishes the package for a tag such as v1.0.0: with its SBOM as assets of the GitHub release, and to npm if the repository variable
# PUBLISH_TO_NPM is "true". The package must exist on npm, with this workflow as a trusted publisher that is allowed to
# `npm publish`, and not only to stage. No token is used. The nightly tests must have passed on the tagged commit.
name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      actions: read
    steps:
      - name: The nightly tests have passed on this commit
        run: |
          passed=$(gh api "repos/$GITHUB_REPOSITORY/actions/workflows/nightly.yml/runs?head_sha=$GITHUB_SHA&status=success" --jq .total_count)
          if [ "$passed" = 0 ]; then
            echo "::error::No nightly run has passed on $GITHUB_SHA. Start one, and rerun this job after it: gh workflow run nightly.yml --ref $GITHUB_REF_NAME"
            exit 1
          fi
        env:
          GH_TOKEN: ${{ github.token }}
  pack:
    needs: nightly
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # the tests check out released versions
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 24
      - name: The tag is the package's version
        run: test "$GITHUB_REF_NAME" = "v$(node --print 'require("./package.json").version')"
      - run: npm run check
      # npm accepts a provenance statement only for a package that names its repository.
      - run: npm pkg set "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git" && npm pack
      - run: npm sbom --sbom-format cyclonedx --omit dev > "postgres-cluster-${GITHUB_REF_NAME#v}.cdx.json"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: package
          path: postgres-cluster-*
  github:
    needs: pack
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: package
      - run: gh release create "$GITHUB_REF_NAME" ./postgres-cluster-* --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes --prerelease="$IS_CANDIDATE"
        env:
          IS_CANDIDATE: ${{ contains(github.ref_name, '-') }}
          GH_TOKEN: ${{ github.token }}
  # A job of its own, so that it can be rerun after the GitHub release exists.
  npm:
    needs: github
    if: vars.PUBLISH_TO_NPM == 'true'
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: package
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 24
      # npm adds the provenance by itself where it can, which excludes a private repository.
      - run: npm publish ./postgres-cluster-*.tgz --access public --tag "$NPM_TAG"
        env:
          NPM_TAG: ${{ contains(github.ref_name, '-') && 'next' || 'latest' }}
