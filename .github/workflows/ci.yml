name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 120 # an hour for the gate, and time to install and build without a cache
    # .ci/run installs Debian's packages. Some tests mount small disks and create network namespaces.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
    env:
      GOTOOLCHAIN: auto
      GOFLAGS: -buildvcs=false
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/prepare
        with:
          name: gate
      - run: .ci/run
  # The README's command, as an ordinary user on the other machines that developers have.
  quick:
    strategy:
      fail-fast: false
      matrix:
        machine: [macos-latest, ubuntu-24.04-arm]
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26" # with its newest patch
          check-latest: true
      - run: make test
