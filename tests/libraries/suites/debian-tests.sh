#!/bin/sh
# Extracts the directory tests from a source package of Debian, which is given as NAME=VERSION. It keeps its own lists
# of packages, and so needs no privileges and leaves the system alone.
set -eu
mkdir -p apt/sources apt/lists/partial
for file in /etc/apt/sources.list /etc/apt/sources.list.d/debian.sources; do
	if [ -f "$file" ]; then
		sed -e 's/^deb /deb-src /' -e 's/^Types:.*/Types: deb-src/' "$file" >"apt/sources/${file##*/}"
	fi
done
apt() {
	apt-get -qq -o Dir::Etc::SourceList=- -o Dir::Etc::SourceParts="$PWD/apt/sources" \
		-o Dir::State::Lists="$PWD/apt/lists" -o Dir::Cache="$PWD/apt" "$@"
}
apt update
apt source --tar-only "$1"
tar -xf ./*.orig.tar.* --strip-components=1 --wildcards '*/tests'
