# The content of the .deb and .rpm packages. The sources are files of a release archive. `make dist` sets the variables.
name: upkeep
arch: ${ARCH}
platform: linux
version: ${VERSION}
release: "1"
section: database
priority: optional
maintainer: Upkeep
vendor: Upkeep
homepage: https://github.com/upkeep-kv/upkeep
license: Apache-2.0
description: |
  Replicated key-value store with etcd's API that does its own maintenance.
  It contains the server upkeep, with a systemd service, and the client upkeepctl.
umask: 0o022
contents:
  - {src: upkeep, dst: /usr/bin/upkeep}
  - {src: upkeepctl, dst: /usr/bin/upkeepctl}
  - {src: service/upkeep.service, dst: /usr/lib/systemd/system/upkeep.service}
  - {src: service/upkeep.yaml, dst: /etc/upkeep/upkeep.yaml, type: config|noreplace}
  - {src: man/upkeep.1.gz, dst: /usr/share/man/man1/upkeep.1.gz}
  - {src: man/upkeepctl.1.gz, dst: /usr/share/man/man1/upkeepctl.1.gz}
  - {src: completion/upkeep.bash, dst: /usr/share/bash-completion/completions/upkeep}
  - {src: completion/upkeepctl.bash, dst: /usr/share/bash-completion/completions/upkeepctl}
  - {src: completion/upkeep.fish, dst: /usr/share/fish/vendor_completions.d/upkeep.fish}
  - {src: completion/upkeepctl.fish, dst: /usr/share/fish/vendor_completions.d/upkeepctl.fish}
  - {src: completion/_upkeep, dst: /usr/share/zsh/vendor-completions/_upkeep, packager: deb}
  - {src: completion/_upkeepctl, dst: /usr/share/zsh/vendor-completions/_upkeepctl, packager: deb}
  - {src: completion/_upkeep, dst: /usr/share/zsh/site-functions/_upkeep, packager: rpm}
  - {src: completion/_upkeepctl, dst: /usr/share/zsh/site-functions/_upkeepctl, packager: rpm}
  - {src: monitoring/alerts.yaml, dst: /usr/share/upkeep/monitoring/alerts.yaml}
  - {src: monitoring/dashboard.json, dst: /usr/share/upkeep/monitoring/dashboard.json}
  - {src: playground, dst: /usr/share/upkeep/playground, type: tree}
  - {src: LICENSE, dst: /usr/share/doc/upkeep/copyright}
scripts:
  postinstall: ../package/installed.sh
  preremove: ../package/removing.sh
overrides:
  deb:
    depends: [passwd]
  rpm:
    depends: [shadow-utils]
rpm:
  group: Applications/Databases
  summary: Replicated key-value store with etcd's API
  buildhost: localhost
