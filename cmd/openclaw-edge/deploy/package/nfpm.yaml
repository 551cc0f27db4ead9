# Defines the deb and the rpm. ../release.sh builds them in a directory that contains the files listed here.
name: openclaw-edge
version: ${VERSION}
arch: ${ARCH}
maintainer: The owners of github.com/openclaw/edge
section: net
homepage: https://github.com/openclaw/edge
description: A distributed rate limiter for APIs that run in several regions
contents:
  - {src: openclaw-edge, dst: /usr/bin/openclaw-edge}
  - {src: openclaw-edge.service, dst: /usr/lib/systemd/system/openclaw-edge.service}
  - {src: openclaw-edge-observe@.service, dst: /usr/lib/systemd/system/openclaw-edge-observe@.service}
  - {src: manual, dst: /usr/share/doc/openclaw-edge, type: tree}
  # Not in /usr/share/doc, which minimal systems leave out.
  - {dst: /usr/share/licenses/openclaw-edge, type: dir}
  - {src: THIRD_PARTY_NOTICES.txt, dst: /usr/share/licenses/openclaw-edge/THIRD_PARTY_NOTICES.txt, file_info: {mode: 0644}}
  # This directory holds secrets, so only root and the service can read it. New files inherit its group.
  - {dst: /etc/openclaw-edge, type: dir, file_info: {mode: 02750}}
  - {src: edge.yaml, dst: /etc/openclaw-edge/edge.yaml, type: config|noreplace, file_info: {mode: 0640}}
scripts: {preinstall: preinst, postinstall: postinst, preremove: prerm, postremove: postrm}
overrides:
  rpm: {depends: [/usr/sbin/useradd, coreutils, findutils, grep, gzip, sed]}
