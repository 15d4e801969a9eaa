# Advisories appear while the code stays the same, so this check has a schedule of its own.
name: Vulnerabilities
on:
  schedule:
    - cron: "43 5 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod # its toolchain, with which users and releases build
      - run: make vulncheck
