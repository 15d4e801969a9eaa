name: Prepare
description: Installs Node and micromamba, which .ci/install needs, and restores Go's modules and builds.
inputs:
  name:
    description: Jobs with the same name share their cache.
    required: true
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v6
      with:
        node-version: 20
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    - id: go
      shell: bash
      run: |
        git config --global --add safe.directory "$PWD"
        echo "builds=$(go env GOCACHE)" >>"$GITHUB_OUTPUT"
        echo "modules=$(go env GOMODCACHE)" >>"$GITHUB_OUTPUT"
        echo "version=$(go env GOVERSION)" >>"$GITHUB_OUTPUT"
    # A cache cannot be updated. It is saved anew whenever Go or a dependency changes.
    - uses: actions/cache@v5
      with:
        path: |
          ${{ steps.go.outputs.builds }}
          ${{ steps.go.outputs.modules }}
          ~/.cache/staticcheck
        key: go-${{ inputs.name }}-${{ steps.go.outputs.version }}-${{ hashFiles('**/go.sum') }}
