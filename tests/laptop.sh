#!/usr/bin/env bash
# Runs a command, such as `make test`, in a fresh clone on an imitation of a developer's laptop. It needs root on Linux.
set -euo pipefail
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The path has a space, and git converts line ends, as it does on Windows.
clone="$work/Meine Entwürfe/upkeep"
git clone --quiet --no-hardlinks --config core.autocrlf=true . "$clone"

# As on macOS, the temporary directory is behind a symbolic link.
mkdir -p "$work/private/folders/T"
ln -s private/folders "$work/folders"

# The programs are compiled from the files for macOS, and get its pages, its fsyncs and its rule for ports.
"$clone/tests/macos-overlay.sh" "$work/macos"

localedef --inputfile de_DE --charmap UTF-8 "$work/de_DE.UTF-8"

# The user cannot read root's modules, and downloads them from a copy.
go mod download
cp -R "$(go env GOMODCACHE)/cache/download" "$work/modules"

variables=(
  HOME="$work" PATH="$(go env GOROOT)/bin:/usr/bin:/bin" TMPDIR="$work/folders/T/"
  GOPROXY="file://$work/modules" GOFLAGS="-overlay=$work/macos/overlay.json" GOMAXPROCS="${GOMAXPROCS:-10}"
  LANG=de_DE.UTF-8 LOCPATH="$work" TZ=Asia/Kolkata
  ETCDCTL_API=3 ETCDCTL_ENDPOINTS=http://127.0.0.1:1 NO_COLOR=1
)
chown -R nobody: "$work"
cd "$clone"
setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups env -i "${variables[@]}" "$@"
