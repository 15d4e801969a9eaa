#!/usr/bin/env bash
# Writes DIR/overlay.json, with which Go on Linux compiles programs that behave more like those for a Mac:
#
#   tests/macos-overlay.sh /tmp/mac && go test -vet=off -overlay /tmp/mac/overlay.json ./harness/links
set -euo pipefail
mkdir -p "${1:?give a directory for the overlay}"
out=$(realpath "$1")
cd "$(dirname "$0")/.."
library=$(go env GOROOT)/src
entries=()

# overlay PATH SOURCE SCRIPT makes Go see SOURCE at PATH, as edited by a script for sed.
overlay() {
  copy=$out/${#entries[@]}.go
  sed -E "$3" "$2" >"$copy"
  entries+=("\"$1\": \"$copy\"")
}

# edit FILE SCRIPT changes a file of the standard library.
edit() {
  overlay "$library/$1" "$library/$1" "$2"
  if cmp --silent "$library/$1" "$copy"; then
    echo "$0: cannot change $library/$1; adapt this script to your version of Go" >&2
    exit 1
  fi
}

# Pages have 16 KiB.
edit os/types.go 's/return syscall.Getpagesize\(\)/return max(16384, syscall.Getpagesize())/'

# An fsync takes at least 5 ms.
edit syscall/syscall_linux.go '/^func Syscall\(/,/^}/ s/^\truntime_entersyscall\(\)/&\
  if trap == SYS_FSYNC || trap == SYS_FDATASYNC {\
    RawSyscall6(SYS_NANOSLEEP, uintptr(unsafe.Pointer(\&Timespec{Nsec: 5e6})), 0, 0, 0, 0, 0)\
  }/'

# 127.0.0.1 and 0.0.0.0 may share a port.
overlay "$library/net/shared_ports_linux.go" tests/testdata/shared_ports.go ''
overlay "$library/net/sock_posix_linux.go" "$library/net/sock_posix.go" \
  '/ listenStream\(/,/^}/ { s/syscall.Bind/bindLikeMacOS/; s/listenFunc/listenLikeMacOS/ }'
edit net/sock_posix.go 's|^//go:build (.*)|//go:build !linux \&\& (\1)|'

# files SYSTEM lists our files for a system. Those for disk space need system calls that the other one lacks.
files() {
  local each='{{$.Dir}}/{{println .}}{{end}}'
  GOOS=$1 go list -find -e -f "{{range .GoFiles}}$each{{range .TestGoFiles}}$each{{range .XTestGoFiles}}$each" ./... |
    grep -Ev '/internal/vfs/((os|punch)_(linux|darwin)|space_(linux|other))\.go$' | sort
}
files linux >"$out/linux"
files darwin >"$out/darwin"

# Our files for macOS take the place of those for Linux, and find no /proc.
as_on_macos='s|runtime\.GOOS|(&[:0] + "darwin")|g; s|"/proc/|"/no-proc/|g'
while read -r file; do
  overlay "$file" "$file" '1 s|^//go:build (.*)|//go:build !linux \&\& (\1)|; t; 1 i //go:build !linux\n'
done < <(comm -23 "$out/linux" "$out/darwin")
while read -r file; do
  overlay "$(sed -E 's/(_test)?\.go$/_linux&/' <<<"$file")" "$file" \
    "$as_on_macos; s|^//go:build.*||; s|/usr/sbin/lsof|lsof|; s|CLOCK_UPTIME_RAW|CLOCK_MONOTONIC|"
done < <(comm -13 "$out/linux" "$out/darwin")
while read -r file; do
  overlay "$file" "$file" "$as_on_macos"
done < <(comm -12 "$out/linux" "$out/darwin" | xargs -d '\n' grep -lE 'runtime\.GOOS|"/proc/')

IFS=,
echo "{\"Replace\": {${entries[*]}}}" >"$out/overlay.json"
