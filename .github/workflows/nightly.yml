# Runs each part of the full run on a machine of its own. CONTRIBUTING.md describes the full run.
name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-latest
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v6
      - id: list
        run: echo "parts=$(make full-parts | jq --raw-input --compact-output 'split(" ")')" >>"$GITHUB_OUTPUT"
  part:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-latest
    timeout-minutes: 90 # half an hour for the part, and time to install and build without a cache
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
    env:
      GOTOOLCHAIN: auto
      GOFLAGS: -buildvcs=false
      PART: ${{ matrix.part }}
      UPKEEP_TEST_ARTIFACTS: /tmp/upkeep-failures
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the test of upgrades builds the previous release
      # The first part that ends saves the cache, because one cache for each part would exceed the quota.
      - uses: ./.github/actions/prepare
        with:
          name: full
      - run: .ci/install --full
      - run: make test-full
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: failure-${{ matrix.part }}
          path: |
            /tmp/upkeep-failures
            bin/simulation
            bin/suites/*.log
            **/testdata/fuzz
